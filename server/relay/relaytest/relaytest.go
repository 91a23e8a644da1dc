// Package relaytest runs relays with agents and brokers that are not real: what tests and benchmarks need to see how
// responses travel. Each host has an address of its own on loopback, and a rack of its own.
package relaytest

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"regexp"
	"slices"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// ClusterID is that of every cluster.
const ClusterID = "relaytest"

// Topic is the name of the only topic. It is relayed unless a test changes the leader's View.
const Topic = "events"

var topicID = [16]byte{1}

const reportInterval = 500 * time.Millisecond

// Options say what a cluster is like. All are required.
type Options struct {
	Hosts int
	// Zones are shared by all hosts.
	Zones        []backends.Zone
	Policy       cost.Policy
	StoreTimeout time.Duration
	Logger       *slog.Logger
	// TLS returns the certificate of the host with the address, and who signs all. With it brokers talk TLS to each other.
	// Default: none does.
	TLS func(ip string) *tls.Config
	// Subjects is as in relay.Options.
	Subjects *regexp.Regexp
	// Daemon starts a host's daemon, which listens for the others at the address, and connects to it. Default: a relay in this
	// process.
	Daemon func(broker int32, listen string) (grpc.ClientConnInterface, error)
}

// Cluster is a number of hosts. The leader of everything is the first.
type Cluster struct {
	Hosts []*Host
}

// Host is a broker's host. Its broker's id is its place in the cluster, from 1.
type Host struct {
	ID    int32
	Relay *relay.Relay
	// Agent is the daemon's service, as the agent calls it. View is what it last said.
	Agent    walbridgev1.RelayServiceClient
	Metadata *walbridgev1.SessionRequest
	// Respond makes the broker's response to the fetches of a replica, without its length.
	Respond atomic.Pointer[func(replica int32) []byte]

	ip      string
	broker  net.Listener
	secured net.Listener // the same, with TLS if that is wanted
	session grpc.BidiStreamingClient[walbridgev1.SessionRequest, walbridgev1.SessionResponse]
	stop    context.CancelFunc
	done    sync.WaitGroup
	close   []func()

	sendMu   sync.Mutex
	reported *walbridgev1.SessionRequest
}

// Start starts a cluster.
func Start(opts Options) (_ *Cluster, err error) {
	c := &Cluster{}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	port, err := freePort()
	if err != nil {
		return nil, err
	}
	var endpoints []*walbridgev1.BrokerEndpoint
	var followers []*walbridgev1.TopicFollower
	for i := range opts.Hosts {
		h := &Host{ID: int32(i + 1), ip: fmt.Sprintf("127.0.0.%d", i+1)}
		c.Hosts = append(c.Hosts, h)
		if err := h.start(opts, port); err != nil {
			return nil, err
		}
		followers = append(followers, &walbridgev1.TopicFollower{BrokerId: h.ID})
		endpoints = append(endpoints, &walbridgev1.BrokerEndpoint{
			BrokerId: h.ID, Host: h.ip, Port: int32(h.broker.Addr().(*net.TCPAddr).Port), Rack: "rack-" + h.ip,
		})
	}
	protocol := "PLAINTEXT"
	if opts.TLS != nil {
		protocol = "SSL"
	}
	for _, h := range c.Hosts {
		h.Metadata = &walbridgev1.SessionRequest{
			ClusterId: ClusterID, BrokerId: h.ID, Enabled: true, SecurityProtocol: protocol, Brokers: endpoints,
			Traffic: &walbridgev1.TrafficReport{IntervalMillis: uint32(reportInterval.Milliseconds()), Topics: []*walbridgev1.TopicTraffic{{
				TopicId: topicID[:], Name: Topic, Rule: walbridgev1.TopicRule_TOPIC_RULE_TOPIC_ENABLED,
				Followers: slices.Delete(slices.Clone(followers), int(h.ID)-1, int(h.ID)),
			}}},
		}
		if err := h.Report(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Close stops everything.
func (c *Cluster) Close() {
	for _, h := range c.Hosts {
		h.Stop()
	}
}

func (h *Host) start(opts Options, port string) (err error) {
	if h.broker, err = net.Listen("tcp", h.ip+":0"); err != nil {
		return err
	}
	h.close = append(h.close, func() { _ = h.broker.Close() })
	var certificates func() *tls.Config
	if opts.TLS != nil {
		certificates = func() *tls.Config { return opts.TLS(h.ip) }
		t := opts.TLS(h.ip)
		t.ClientAuth = tls.RequireAndVerifyClientCert
		h.secured = tls.NewListener(h.broker, t)
	} else {
		h.secured = h.broker
	}
	go h.serveBroker()
	if opts.Daemon != nil {
		daemon, err := opts.Daemon(h.ID, net.JoinHostPort(h.ip, port))
		if err == nil {
			h.Agent = walbridgev1.NewRelayServiceClient(daemon)
		}
		return err
	}
	h.Relay, err = relay.New(relay.Options{
		ClusterID: ClusterID, BrokerID: h.ID, Listen: net.JoinHostPort(h.ip, port), Zones: opts.Zones,
		Policy: opts.Policy, StoreTimeout: opts.StoreTimeout, BufferSize: 256 << 20, Logger: opts.Logger,
		TLS: certificates, Subjects: opts.Subjects,
		Silence: 10 * time.Second, // A busy machine is no fault.
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.stop = cancel
	h.done.Go(func() { h.Relay.Run(ctx) })
	h.done.Go(func() {
		if err := h.Relay.RunStore(ctx, frame.Identity{ClusterID: ClusterID, BrokerID: h.ID, Incarnation: 1}); err != nil {
			opts.Logger.Error("no store", "err", err)
		}
	})

	g := grpc.NewServer()
	walbridgev1.RegisterRelayServiceServer(g, h.Relay)
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return err
	}
	go func() { _ = g.Serve(l) }()
	conn, err := grpc.NewClient(l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	h.close = append(h.close, func() { _ = conn.Close(); g.Stop() })
	h.Agent = walbridgev1.NewRelayServiceClient(conn)
	return nil
}

// Stop ends the host's daemon as kill does: its connections close.
func (h *Host) Stop() {
	if h.stop != nil {
		h.stop()
	}
	for _, f := range h.close {
		f()
	}
	h.close = nil
	h.done.Wait()
}

// Report sends the View to the daemon, and repeats it periodically, as the agent does.
func (h *Host) Report() (err error) {
	h.sendMu.Lock()
	defer h.sendMu.Unlock()
	h.reported = proto.CloneOf(h.Metadata)
	if h.session == nil {
		ctx, cancel := context.WithCancel(context.Background())
		h.close = append(h.close, cancel)
		if h.session, err = h.Agent.Session(ctx); err != nil {
			return err
		}
		h.done.Go(func() { h.repeatReport(ctx) })
	}
	return h.session.Send(h.reported)
}

func (h *Host) repeatReport(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reportInterval):
		}
		h.sendMu.Lock()
		_ = h.session.Send(h.reported) // Await returns the stream's error.
		h.sendMu.Unlock()
	}
}

// AwaitLeaders waits until the daemon lists so many leaders, ten seconds at most.
func (h *Host) AwaitLeaders(n int) error {
	return h.Await(func(m *walbridgev1.SessionResponse) bool { return len(m.Leaders) == n })
}

// Await waits up to ten seconds for a matching message from the daemon.
func (h *Host) Await(matches func(*walbridgev1.SessionResponse) bool) error {
	for deadline := time.Now().Add(10 * time.Second); ; {
		m, err := h.session.Recv()
		if err != nil {
			return err
		}
		if matches(m) {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("broker %d: timed out; the last message was %v", h.ID, m)
		}
	}
}

func (h *Host) serveBroker() {
	for {
		c, err := h.secured.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			in := bufio.NewReader(c)
			for {
				b, err := wire.ReadKafka(in, nil, 1<<20)
				if err != nil {
					return
				}
				r, err := kafkaproto.ParseRequest(b)
				if err != nil || wire.WriteKafka(c, (*h.Respond.Load())(r.Replica)) != nil {
					return
				}
			}
		}()
	}
}

// Fetcher is a replica fetcher that the agent has led to the daemon.
type Fetcher struct {
	net.Conn
	in *bufio.Reader
}

// Connect leads a replica fetcher of the host's broker to a leader.
func (h *Host) Connect(leader int32) (*Fetcher, error) {
	text, err := freePort()
	if err != nil {
		return nil, err
	}
	port, err := strconv.Atoi(text)
	if err != nil {
		return nil, err
	}
	const proof = "it is the daemon"
	r, err := h.Agent.Connect(context.Background(), &walbridgev1.ConnectRequest{
		Leader: leader, SourcePort: uint32(port), Proof: []byte(proof),
	})
	if err != nil {
		return nil, err
	}
	f, err := Dial(&net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: port}, fmt.Sprintf("127.0.0.1:%d", r.Port))
	if err != nil {
		return nil, err
	}
	first := make([]byte, len(proof))
	if _, err := io.ReadFull(f.in, first); err != nil || string(first) != proof {
		_ = f.Close()
		return nil, fmt.Errorf("the daemon sent %q first, not the proof that was wanted: %w", first, err)
	}
	return f, nil
}

// Dial connects to a daemon as a broker does, from the given address or any.
func Dial(from *net.TCPAddr, to string) (*Fetcher, error) {
	d := net.Dialer{}
	if from != nil {
		d.LocalAddr = from
	}
	c, err := d.Dial("tcp", to)
	if err != nil {
		return nil, err
	}
	return &Fetcher{Conn: c, in: bufio.NewReaderSize(c, 64<<10)}, nil
}

// Fetch fetches as the replica and returns the response without its length.
func (f *Fetcher) Fetch(replica int32) ([]byte, error) {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.ReplicaState.ID = kafkaproto.MaxFetchVersion-1, replica
	if err := f.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return nil, err
	}
	if _, err := f.Write(kmsg.NewRequestFormatter().AppendRequest(nil, r, 7)); err != nil {
		return nil, err
	}
	return wire.ReadKafka(f.in, nil, wire.MaxInline)
}

// Batch returns a record batch of n bytes with five records.
func Batch(base int64, n int) []byte {
	records := make([]byte, n-61)
	for i := range records {
		records[i] = byte(base*31) ^ byte(i*i>>3)
	}
	b := kmsg.RecordBatch{
		FirstOffset: base, Length: int32(n - 12), PartitionLeaderEpoch: 3, Magic: 2, CRC: int32(base * 7), LastOffsetDelta: 4,
		Records: records,
	}
	return b.AppendTo(nil)
}

// Response returns a response to a fetch with the batches of one topic's partitions; those that have none are left out.
func Response(highWatermark int64, partitions ...[]byte) []byte {
	r := kmsg.NewPtrFetchResponse()
	r.Version = kafkaproto.MaxFetchVersion - 1
	topic := kmsg.NewFetchResponseTopic()
	topic.TopicID = topicID
	for i, b := range partitions {
		if b == nil {
			continue
		}
		p := kmsg.NewFetchResponseTopicPartition()
		p.Partition, p.HighWatermark, p.RecordBatches = int32(i), highWatermark, b
		topic.Partitions = append(topic.Partitions, p)
	}
	r.Topics = append(r.Topics, topic)
	return r.AppendTo([]byte{0, 0, 0, 7, 0})
}

// freePort returns a port that is free on all addresses.
func freePort() (string, error) {
	l, err := net.Listen("tcp", "0.0.0.0:0")
	if err != nil {
		return "", err
	}
	_, port, err := net.SplitHostPort(l.Addr().String())
	return port, errors.Join(err, l.Close())
}
