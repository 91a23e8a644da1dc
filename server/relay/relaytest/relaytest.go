// Package relaytest runs relays with fake agents and brokers, for tests and benchmarks. Broker n has the address
// 127.0.0.n and its own rack.
package relaytest

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/test/bufconn"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/integration/harness/process"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/frame"
	"github.com/walbridge/walbridge/server/relay"
	"github.com/walbridge/walbridge/server/relay/inlinepolicy"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// ClusterID is the id of every test cluster.
const ClusterID = "relaytest"

// Topic is the name of the only topic. It is relayed unless a test changes the leader's Metadata.
const Topic = "events"

var topicID = [16]byte{1}

const reportInterval = 500 * time.Millisecond

// Options configures a Cluster. See relay.Options for the fields of the same name.
type Options struct {
	Hosts int
	// Zones are shared by all hosts.
	Zones  []backends.Zone
	Policy inlinepolicy.Policy
	Logger *slog.Logger
	// IsEncrypted defaults to always.
	IsEncrypted func() bool
	// BufferSize defaults to 256 MiB.
	BufferSize int64
	// Network defaults to TCP. Use a MemNetwork under synctest.
	Network relay.Network
	// Protocol is the inter-broker security protocol. Default: PLAINTEXT.
	Protocol string
	// Credentials, if set, returns what a broker's agent sends. With TLS, the broker presents the last key pair.
	Credentials func(broker int32) *walbridgev1.Credentials
	// Daemon, if set, starts an external daemon with the given peer listen address instead of an in-process relay.
	Daemon func(broker int32, listen string) (grpc.ClientConnInterface, error)
}

// Cluster is a set of hosts. The first one leads all partitions.
type Cluster struct {
	Hosts []*Host
}

// Host is a broker with its agent and daemon. Broker ids start at 1.
type Host struct {
	ID int32
	// Relay and Metrics are nil for an external daemon.
	Relay   *relay.Relay
	Metrics *prometheus.Registry
	// Agent is the agent's client for the daemon, and Metadata the state that Report sends.
	Agent    walbridgev1.RelayServiceClient
	Metadata *walbridgev1.SessionRequest
	// Respond returns the broker's Fetch response for a replica, without the length prefix.
	Respond atomic.Pointer[func(replica int32) []byte]
	// SkipUploads stops the agent from uploading the batches of each response before the broker sends it.
	SkipUploads atomic.Bool

	certificate atomic.Pointer[tls.Certificate] // of the broker
	upload      func([]frame.Section)
	ip          string
	broker      net.Listener
	network     relay.Network
	session     grpc.BidiStreamingClient[walbridgev1.SessionRequest, walbridgev1.SessionResponse]
	stop        context.CancelFunc
	done        sync.WaitGroup
	close       []func()

	sendMu   sync.Mutex
	reported *walbridgev1.SessionRequest
	// relayedBytes counts the record bytes that fetchers have received since the last report.
	relayedBytes atomic.Uint64
}

// Start starts a cluster, which the caller must close.
func Start(opts Options) (_ *Cluster, err error) {
	c := &Cluster{}
	defer func() {
		if err != nil {
			c.Close()
		}
	}()
	if opts.Network == nil {
		opts.Network = relay.TCP{}
	}
	port, err := freePort(opts.Network)
	if err != nil {
		return nil, err
	}
	var endpoints []*walbridgev1.BrokerEndpoint
	var followers []*walbridgev1.TopicFollower
	for i := range opts.Hosts {
		h := &Host{ID: int32(i + 1), ip: fmt.Sprintf("127.0.0.%d", i+1), network: opts.Network}
		c.Hosts = append(c.Hosts, h)
		if err := h.start(opts, strconv.Itoa(port)); err != nil {
			return nil, err
		}
		go h.serveBroker()
		followers = append(followers, &walbridgev1.TopicFollower{BrokerId: h.ID})
		endpoints = append(endpoints, &walbridgev1.BrokerEndpoint{
			BrokerId: h.ID, Host: h.ip, Port: int32(h.broker.Addr().(*net.TCPAddr).Port), Rack: "rack-" + h.ip,
		})
	}
	protocol := cmp.Or(opts.Protocol, "PLAINTEXT")
	for _, h := range c.Hosts {
		h.Metadata = &walbridgev1.SessionRequest{
			ClusterId: ClusterID, BrokerId: h.ID, Enabled: true, SecurityProtocol: protocol, Brokers: endpoints,
			Traffic: &walbridgev1.TrafficReport{
				IntervalMillis: uint32(reportInterval.Milliseconds()),
				Topics: []*walbridgev1.TopicTraffic{{
					TopicId: topicID[:], Name: Topic, Rule: walbridgev1.TopicRule_TOPIC_RULE_TOPIC_ENABLED,
					Followers: slices.Delete(slices.Clone(followers), int(h.ID)-1, int(h.ID)),
				}},
			},
		}
		if opts.Credentials != nil {
			if err := h.SetCredentials(opts.Credentials(h.ID)); err != nil {
				return nil, err
			}
		}
		if err := h.Report(); err != nil {
			return nil, err
		}
	}
	return c, nil
}

// Close stops all hosts.
func (c *Cluster) Close() {
	for _, h := range c.Hosts {
		h.Stop()
	}
}

func (h *Host) start(opts Options, port string) (err error) {
	if h.broker, err = h.network.Listen(h.ip + ":0"); err != nil {
		return err
	}
	h.close = append(h.close, func() { _ = h.broker.Close() })
	if strings.HasSuffix(opts.Protocol, "SSL") {
		config := &tls.Config{
			GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) { return h.certificate.Load(), nil },
		}
		if opts.Protocol == "SSL" {
			config.ClientAuth = tls.RequireAnyClientCert
		}
		h.broker = tls.NewListener(h.broker, config)
	}
	if opts.Daemon != nil {
		daemon, daemonErr := opts.Daemon(h.ID, net.JoinHostPort(h.ip, port))
		if daemonErr == nil {
			h.Agent = walbridgev1.NewRelayServiceClient(daemon)
			// Like the agent, it does not retry: the daemon sends the batches inline.
			h.upload = func(sections []frame.Section) { _ = h.uploadTo(daemon, sections) }
		}
		return daemonErr
	}
	h.Metrics = prometheus.NewPedanticRegistry()
	h.Relay, err = relay.New(relay.Options{
		ClusterID: ClusterID, BrokerID: h.ID, Listen: net.JoinHostPort(h.ip, port), Zones: opts.Zones,
		Policy: opts.Policy, BufferSize: cmp.Or(opts.BufferSize, 256<<20), Logger: opts.Logger,
		IsEncrypted: opts.IsEncrypted, Network: h.network, Registerer: h.Metrics,
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.stop, h.upload = cancel, h.Relay.Upload
	h.done.Go(func() { h.Relay.Run(ctx) })
	h.done.Go(func() {
		id := frame.Identity{ClusterID: ClusterID, BrokerID: h.ID, Incarnation: 1}
		if storeErr := h.Relay.RunStore(ctx, id); storeErr != nil {
			opts.Logger.Error("batch store failed", "err", storeErr)
		}
	})

	g := grpc.NewServer()
	walbridgev1.RegisterRelayServiceServer(g, h.Relay)
	l := bufconn.Listen(socketBuffer)
	go func() { _ = g.Serve(l) }()
	conn, err := grpc.NewClient("passthrough:daemon", grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, _ string) (net.Conn, error) { return l.DialContext(ctx) }))
	if err != nil {
		return err
	}
	h.close = append(h.close, func() { _ = conn.Close(); g.Stop() })
	h.Agent = walbridgev1.NewRelayServiceClient(conn)
	return nil
}

// SetCredentials makes the broker present the last key pair, if any. The next Report sends the credentials.
func (h *Host) SetCredentials(c *walbridgev1.Credentials) error {
	h.Metadata.Credentials = c
	for _, pair := range c.GetKeyPairs() {
		key, err := x509.ParsePKCS8PrivateKey(pair.GetPrivateKey())
		if err != nil {
			return err
		}
		h.certificate.Store(&tls.Certificate{Certificate: pair.GetCertificateChain(), PrivateKey: key})
	}
	return nil
}

// Stop simulates a crash: it closes the host's connections without draining.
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

// Report sends Metadata to the daemon, and repeats it periodically, as the agent does.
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
	err = h.session.Send(h.reported)
	h.reported = proto.CloneOf(h.reported)
	h.reported.Credentials = nil
	return err
}

func (h *Host) repeatReport(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(reportInterval):
		}
		h.sendMu.Lock()
		m := proto.CloneOf(h.reported)
		if n := h.relayedBytes.Swap(0); n > 0 {
			m.Fetched = append(m.Fetched, &walbridgev1.FetchedTraffic{Leader: 1, RelayedBytes: n})
		}
		_ = h.session.Send(m) // Await returns the stream's error.
		h.sendMu.Unlock()
	}
}

// AwaitLeaders waits up to ten seconds until the daemon lists n reachable leaders.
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
		c, err := h.broker.Accept()
		if err != nil {
			return
		}
		go func() {
			defer c.Close()
			in := bufio.NewReader(c)
			for {
				b, err := readKafka(in)
				if err != nil {
					return
				}
				r, err := kafkaproto.ParseRequest(b)
				if err != nil {
					return
				}
				response := (*h.Respond.Load())(r.Replica)
				if !h.SkipUploads.Load() {
					h.upload(Sections(response))
				}
				if wire.WriteKafka(c, response) != nil {
					return
				}
			}
		}()
	}
}

// uploadTo uploads sections to an external daemon.
func (h *Host) uploadTo(daemon grpc.ClientConnInterface, sections []frame.Section) error {
	type request = walbridgev1.CopyLogSegmentDataRequest
	header := &walbridgev1.CopyHeader{
		ClusterId: ClusterID, BrokerId: h.ID, CombinedSegmentId: make([]byte, 16), RelayOnly: true,
	}
	trailer := &walbridgev1.CopyTrailer{}
	requests := []*request{{Payload: &walbridgev1.CopyLogSegmentDataRequest_Header{Header: header}}}
	for _, s := range sections {
		header.Entries = append(header.Entries, s.Entry)
		trailer.Crc32C = append(trailer.Crc32C, backends.Checksum(s.Chunks[0]))
		requests = append(requests, &request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Chunk{Chunk: s.Chunks[0]}})
	}
	requests = append(requests, &request{Payload: &walbridgev1.CopyLogSegmentDataRequest_Trailer{Trailer: trailer}})
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	stream, err := walbridgev1.NewWalServiceClient(daemon).CopyLogSegmentData(ctx)
	for i := 0; i < len(requests) && err == nil; i++ {
		err = stream.Send(requests[i])
	}
	if err == nil {
		_, err = stream.CloseAndRecv()
	}
	return err
}

// Sections returns the records of a Fetch response as an upload. It returns nil if the response is malformed.
func Sections(response []byte) (sections []frame.Section) {
	partitions, _ := kafkaproto.ParseResponse(response)
	for _, p := range partitions {
		sections = append(sections, frame.Section{Chunks: [][]byte{response[p.From:p.To]}, Entry: &framev1.Entry{
			TopicId: p.TopicID[:], Topic: Topic, Partition: p.Partition, SegmentId: make([]byte, 16), Replicated: true,
			Length: uint32(p.To - p.From),
		}})
	}
	return sections
}

// Fetcher is a replica fetcher connected to its local daemon.
type Fetcher struct {
	net.Conn
	in   *bufio.Reader
	host *Host
}

// Connect connects a replica fetcher for a leader, as the agent does.
func (h *Host) Connect(leader int32) (*Fetcher, error) {
	r, err := h.Agent.Connect(context.Background(), &walbridgev1.ConnectRequest{Leader: leader})
	if err != nil {
		return nil, err
	}
	return h.Redeem(r)
}

// Redeem connects to the daemon's loopback port, sends the ticket and verifies the proof.
func (h *Host) Redeem(r *walbridgev1.ConnectResponse) (*Fetcher, error) {
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	c, err := h.network.Dial(context.Background(), source, fmt.Sprintf("127.0.0.1:%d", r.GetPort()))
	if err != nil {
		return nil, err
	}
	proof := make([]byte, len(r.GetProof()))
	if _, err = c.Write(r.GetTicket()); err == nil {
		_, err = io.ReadFull(c, proof)
	}
	if err != nil || !bytes.Equal(proof, r.GetProof()) {
		_ = c.Close()
		return nil, fmt.Errorf("got proof %x, want %x: %w", proof, r.GetProof(), err)
	}
	return &Fetcher{Conn: c, in: bufio.NewReaderSize(c, 64<<10), host: h}, nil
}

// Fetch sends a Fetch request for the replica and returns the response without its length prefix.
func (f *Fetcher) Fetch(replica int32) ([]byte, error) {
	if err := f.SetDeadline(time.Now().Add(5 * time.Second)); err != nil {
		return nil, err
	}
	if _, err := f.Write(FetchRequest(replica)); err != nil {
		return nil, err
	}
	response, err := readKafka(f.in)
	partitions, _ := kafkaproto.ParseResponse(response)
	for _, p := range partitions {
		f.host.relayedBytes.Add(uint64(p.To - p.From))
	}
	return response, err
}

func readKafka(r *bufio.Reader) ([]byte, error) {
	n, err := wire.ReadKafkaLength(r)
	if err != nil {
		return nil, err
	}
	b := make([]byte, n)
	_, err = io.ReadFull(r, b)
	return b, err
}

// FetchRequest returns a replica's Fetch request with its length prefix.
func FetchRequest(replica int32) []byte {
	r := kmsg.NewPtrFetchRequest()
	r.Version, r.ReplicaState.ID = kafkaproto.MaxFetchVersion-1, replica
	return kmsg.NewRequestFormatter().AppendRequest(nil, r, 7)
}

// Batch returns a record batch of n bytes that spans five offsets. Its records and CRC are not valid.
func Batch(base int64, n int) []byte {
	const headerSize = 61
	var pattern [1024]byte
	for i := range pattern {
		pattern[i] = byte(base*31) ^ byte(i*i>>3)
	}
	b := kmsg.RecordBatch{
		FirstOffset: base, Length: int32(n - 12), PartitionLeaderEpoch: 3, Magic: 2, CRC: int32(base * 7),
		LastOffsetDelta: 4, Records: bytes.Repeat(pattern[:], n/len(pattern)+1)[:n-headerSize],
	}
	return b.AppendTo(nil)
}

// Response returns a Fetch response with the given records for each partition of Topic. It omits nil partitions.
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
func freePort(network relay.Network) (int, error) {
	if mem, ok := network.(*MemNetwork); ok {
		return mem.nextPort(), nil
	}
	ports, err := process.FreePorts(1)
	if err != nil {
		return 0, err
	}
	return ports[0], nil
}
