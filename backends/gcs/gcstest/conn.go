package gcstest

import (
	"net"
	"sync/atomic"
)

// DropConnections silently discards all further traffic of the existing connections, like a NAT gateway that has lost its
// state. New connections work. It needs [Options.InMemory].
func (s *Server) DropConnections() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.connections {
		c.isDropped.Store(true)
	}
	s.connections = nil
}

func (s *Server) addConnection(conn net.Conn) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &droppableConn{Conn: conn}
	s.connections = append(s.connections, c)
	return c
}

// droppableConn is the client's end of a connection.
type droppableConn struct {
	net.Conn
	isDropped atomic.Bool
}

func (c *droppableConn) Read(p []byte) (int, error) {
	for {
		n, err := c.Conn.Read(p)
		if !c.isDropped.Load() {
			return n, err
		}
		if err != nil {
			return 0, err
		}
	}
}

func (c *droppableConn) Write(p []byte) (int, error) {
	if c.isDropped.Load() {
		return len(p), nil
	}
	return c.Conn.Write(p)
}
