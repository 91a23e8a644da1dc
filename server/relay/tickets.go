package relay

import (
	"crypto/rand"
	"errors"
	"io"
	"net"
	"sync"
	"time"
)

// ticketTTL is how long the daemon waits for a connection that the agent announced.
const ticketTTL = time.Second

type token [16]byte

type ticket struct {
	leader int32
	proof  token
}

// tickets authenticates loopback connections with single-use tokens, which only the agent learns over the Unix socket.
type tickets struct {
	pending sync.Map // ticket by token
}

func (t *tickets) issue(leader int32) (id token, issued ticket) {
	issued.leader = leader
	_, _ = rand.Read(id[:]) // It never fails.
	_, _ = rand.Read(issued.proof[:])
	t.pending.Store(id, issued)
	time.AfterFunc(ticketTTL, func() { t.pending.Delete(id) })
	return id, issued
}

// redeem reads a ticket from c, responds with its proof and returns its leader.
func (t *tickets) redeem(c net.Conn) (leader int32, err error) {
	_ = c.SetDeadline(time.Now().Add(ticketTTL))
	var id token
	if _, err = io.ReadFull(c, id[:]); err != nil {
		return 0, err
	}
	found, ok := t.pending.LoadAndDelete(id)
	if !ok {
		return 0, errors.New("unknown or expired ticket")
	}
	redeemed := found.(ticket)
	if _, err = c.Write(redeemed.proof[:]); err != nil {
		return 0, err
	}
	return redeemed.leader, c.SetDeadline(time.Time{})
}
