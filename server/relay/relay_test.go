package relay_test

import (
	"bytes"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/faulty"
	"github.com/walbridge/walbridge/backends/mem"
	relayv1 "github.com/walbridge/walbridge/proto/walbridge/relay/v1"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/relay/cost"
	"github.com/walbridge/walbridge/server/relay/kafkaproto"
	"github.com/walbridge/walbridge/server/relay/relaytest"
	"github.com/walbridge/walbridge/server/relay/wire"
)

// start starts n hosts that share the buckets as zones a, b, ...
func start(t *testing.T, n int, buckets ...backends.Bucket) *relaytest.Cluster {
	return startTLS(t, n, nil, buckets...)
}

func startTLS(t *testing.T, n int, certificates func(ip string) *tls.Config, buckets ...backends.Bucket) *relaytest.Cluster {
	var zones []backends.Zone
	for i, b := range buckets {
		zones = append(zones, backends.Zone{Name: string(rune('a' + i)), Bucket: b})
	}
	c, err := relaytest.Start(relaytest.Options{
		Hosts: n, Zones: zones, Policy: cost.Policy{Requests: 1000, MinObjectSize: 1, Linger: time.Second},
		StoreTimeout: time.Second, TLS: certificates, Logger: slog.New(slog.NewTextHandler(t.Output(), nil)),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func connect(t *testing.T, h *relaytest.Host, leaders int) *relaytest.Fetcher {
	t.Helper()
	if err := h.AwaitLeaders(leaders); err != nil {
		t.Fatal(err)
	}
	f, err := h.Connect(1)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return f
}

// answer has the broker answer every fetch with b.
func answer(h *relaytest.Host, b []byte) {
	f := func(int32) []byte { return b }
	h.Respond.Store(&f)
}

// Two followers get exactly the leader's bytes, and each batch is stored once.
func TestFollowersShareBatches(t *testing.T) {
	bucket := mem.New(mem.Options{})
	c := start(t, 3, bucket)
	fetchers := []*relaytest.Fetcher{connect(t, c.Hosts[1], 2), connect(t, c.Hosts[2], 2)}
	total := 0
	for i := range int64(20) {
		var partitions [][]byte
		for range 50 {
			partitions = append(partitions, append(relaytest.Batch(i*10, 2000), relaytest.Batch(i*10+5, 3000)...))
			total += 5000
		}
		if i%2 == 0 { // The response was full.
			partitions[7] = append(partitions[7], relaytest.Batch(i*10+10, 2000)[:900]...)
		}
		want := relaytest.Response(i*10, partitions...)
		answer(c.Hosts[0], want)
		for j, f := range fetchers {
			got, err := f.Fetch(int32(j + 2))
			if err != nil || !bytes.Equal(got, want) {
				t.Fatalf("round %d: follower %d got %d bytes, %v", i, j+2, len(got), err)
			}
		}
	}
	var stored int64
	for o, err := range bucket.List(t.Context(), relaytest.ClusterID) {
		if err != nil {
			t.Fatal(err)
		}
		stored += o.Size
	}
	if stored < int64(total) || stored > int64(total)*105/100 {
		t.Errorf("%d bytes stored for %d bytes of batches", stored, total)
	}
	for _, p := range c.Hosts[0].Relay.Status().Peers {
		if p.StoredBytes < uint64(total) || len(p.InlineBytes) != 0 {
			t.Errorf("%v", p)
		}
	}
}

// one returns a leader, a follower and its fetcher.
func one(t *testing.T, buckets ...backends.Bucket) (leader, follower *relaytest.Host, f *relaytest.Fetcher) {
	c := start(t, 2, buckets...)
	return c.Hosts[0], c.Hosts[1], connect(t, c.Hosts[1], 1)
}

// exchange fetches a new response with 14,000 bytes of batches and compares it.
func exchange(t *testing.T, leader *relaytest.Host, f *relaytest.Fetcher, base, highWatermark int64) time.Duration {
	t.Helper()
	want := relaytest.Response(highWatermark, relaytest.Batch(base, 5000), relaytest.Batch(base, 9000))
	answer(leader, want)
	start := time.Now()
	got, err := f.Fetch(2)
	if err != nil || !bytes.Equal(got, want) {
		t.Fatalf("offset %d: %d bytes of %d, %v", base, len(got), len(want), err)
	}
	return time.Since(start)
}

// way returns how many bytes a leader sent to broker 2 by the store, and directly for a reason.
func way(h *relaytest.Host, reason string) (stored, direct uint64) {
	for _, p := range h.Relay.Status().Peers {
		stored += p.StoredBytes
		direct += p.InlineBytes[reason]
	}
	return stored, direct
}

// Status says how much did not cross zones, and how each topic was fetched.
func TestStatusSaysWhatIsKept(t *testing.T) {
	leader, _, f := one(t, mem.New(mem.Options{}))
	const rounds, size = 50, 14_000
	for i := range int64(rounds) {
		exchange(t, leader, f, 100+10*i, 0)
	}
	exchange(t, leader, f, 1000, 2000) // The follower catches up, so this comes from the leader.
	s := leader.Relay.Status().GetSavings()
	if kept := s.GetAvoidedBytes(); kept > rounds*size || kept < rounds*size*95/100 {
		t.Errorf("%d bytes kept of %d", kept, rounds*size)
	}
	if crossed := s.GetCrossAzBytes(); crossed < size || crossed > 3*size {
		t.Errorf("%d bytes crossed, want %d and some overhead", crossed, size)
	}
	if s.DollarsPerHour != nil || len(s.GetUnknownPrices()) == 0 {
		t.Errorf("without prices it saves $%v an hour", s.GetDollarsPerHour())
	}
	topics := leader.Relay.Topics()
	if len(topics) != 1 || topics[0].GetStoredBytes() != rounds*size || topics[0].GetInlineBytes() != size ||
		topics[0].GetTopicId() != "AQAAAAAAAAAAAAAAAAAAAA" {
		t.Errorf("%v", topics)
	}
}

func TestRecordsTravelAsTheyAre(t *testing.T) {
	t.Run("while the follower catches up", func(t *testing.T) {
		leader, _, f := one(t, mem.New(mem.Options{}))
		exchange(t, leader, f, 100, 1000)
		if stored, direct := way(leader, "catch_up"); stored != 0 || direct != 14000 {
			t.Errorf("%d stored, %d direct", stored, direct)
		}
	})
	t.Run("while there is more than fits into responses", func(t *testing.T) {
		leader, _, f := one(t, mem.New(mem.Options{}))
		offset := int64(0)
		fetch := func(cut int) (byStore bool) {
			offset += 10
			want := relaytest.Response(0, relaytest.Batch(offset, 9000), relaytest.Batch(offset, 50_000)[:50_000-cut])
			before, _ := way(leader, "catch_up")
			answer(leader, want)
			if got, err := f.Fetch(2); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("offset %d: %d bytes of %d, %v", offset, len(got), len(want), err)
			}
			after, _ := way(leader, "catch_up")
			return after-before == uint64(59_000-cut)
		}
		for i, c := range []struct {
			cut     int
			byStore bool
		}{{0, true}, {1, true}, {40_000, true}, {1, true}, {1, false}, {1, false}, {0, true}, {1, true}} {
			if got := fetch(c.cut); got != c.byStore {
				t.Errorf("response %d came by the store: %t", i, got)
			}
		}
	})
	t.Run("while the follower is behind with another partition", func(t *testing.T) {
		leader, _, f := one(t, mem.New(mem.Options{}))
		for i := range int64(8) {
			offset := 10 * i // Of both: partition 0 has much more below the high watermark of 1000, partition 1 has no more.
			want := relaytest.Response(1000, relaytest.Batch(offset, 9000)[:8000], relaytest.Batch(1000+offset, 5000))
			before, _ := way(leader, "catch_up")
			answer(leader, want)
			if got, err := f.Fetch(2); err != nil || !bytes.Equal(got, want) {
				t.Fatalf("%d bytes of %d, %v", len(got), len(want), err)
			}
			if after, _ := way(leader, "catch_up"); (after > before) != (i < 3) {
				t.Errorf("response %d waited for the store: %t", i, after > before)
			}
		}
	})
	t.Run("of a topic that is not on the allow-list", func(t *testing.T) {
		leader, _, f := one(t, mem.New(mem.Options{}))
		leader.Metadata.Traffic.Topics = nil
		if err := leader.Report(); err != nil {
			t.Fatal(err)
		}
		for i := int64(0); ; i++ { // The daemon learns it a moment later.
			before, _ := way(leader, "excluded")
			exchange(t, leader, f, i*10, 0)
			stored, direct := way(leader, "excluded")
			if direct == 14000 && stored == before {
				break
			}
			if i == 1000 {
				t.Fatalf("%d stored, %d direct", stored, direct)
			}
		}
	})
}

// A zone that hangs costs one response a moment; then another zone takes over, until the first is well again.
func TestAnotherZoneTakesOver(t *testing.T) {
	for op, reason := range map[faulty.Op]string{faulty.Append: "store_timeout", faulty.Read: "read_failed"} {
		t.Run(op.String(), func(t *testing.T) {
			plan := faulty.NewPlan(1)
			first, second := faulty.Wrap(mem.New(mem.Options{}), plan), mem.New(mem.Options{})
			leader, _, f := one(t, first, second)
			exchange(t, leader, f, 0, 0)
			plan.Set(faulty.Faults{Hang: 1}, op)
			if took := exchange(t, leader, f, 10, 0); took > 5*time.Second {
				t.Errorf("the response that noticed took %v", took)
			}
			exchange(t, leader, f, 20, 0)
			if stored, direct := way(leader, reason); stored < 28000 || direct < 14000 {
				t.Errorf("%d stored, %d direct", stored, direct)
			}
			if leader.Relay.Status().Zones[1].Frames == 0 {
				t.Error("the second zone has no frame")
			}
			plan.Set(faulty.Faults{})
			for deadline := time.Now().Add(10 * time.Second); leader.Relay.Status().Zones[0].Error != ""; {
				if time.Now().After(deadline) {
					t.Fatal("the first zone is not used again")
				}
				time.Sleep(10 * time.Millisecond)
			}
		})
	}
}

// Nobody fetches through a daemon who could not before.
func TestStrangersGetNothing(t *testing.T) {
	leader, follower, f := one(t, mem.New(mem.Options{}))
	exchange(t, leader, f, 0, 0)

	announced, err := follower.Agent.Connect(t.Context(), &walbridgev1.ConnectRequest{Leader: 1, SourcePort: 1})
	if err != nil {
		t.Fatal(err)
	}
	stranger, err := relaytest.Dial(nil, fmt.Sprintf("127.0.0.1:%d", announced.Port))
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()
	if b, err := stranger.Fetch(2); err == nil {
		t.Errorf("a process that the agent did not announce got %d bytes", len(b))
	}
	for name, change := range map[string]func(*relayv1.Handshake){
		"cluster":           func(h *relayv1.Handshake) { h.ClusterId = "other" },
		"broker":            func(h *relayv1.Handshake) { h.Follower = 9 },
		"leader":            func(h *relayv1.Handshake) { h.Leader = 2 },
		"version":           func(h *relayv1.Handshake) { h.Version = 0 },
		"security protocol": func(h *relayv1.Handshake) { h.SecurityProtocol = "SASL_SSL" },
		"zones":             func(h *relayv1.Handshake) { h.Zones = []string{"elsewhere"} },
	} {
		c, err := net.Dial("tcp", leader.Relay.Status().Listen)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		hello := &relayv1.Handshake{Version: 1, ClusterId: relaytest.ClusterID, Follower: 2, Leader: 1, Zones: []string{"a"},
			SecurityProtocol: "PLAINTEXT"}
		change(hello)
		w := wire.New(c)
		var welcome relayv1.Ack
		if err := w.Send(wire.KindHandshake, hello); err != nil {
			t.Fatal(err)
		}
		if err := w.Expect(wire.KindAck, &welcome); err != nil || welcome.Error == "" {
			t.Errorf("another %s: %v, %v", name, &welcome, err)
		}
	}
	if b, err := f.Fetch(3); err == nil {
		t.Errorf("replica 3 got %d bytes through the daemon of broker 2", len(b))
	}
}

// The broker may know its followers by their certificates, and that of its own daemon is no follower's. It must not get a
// follower out of sync that could fetch directly.
func TestDaemonMayNotFetch(t *testing.T) {
	leader, follower, f := one(t, mem.New(mem.Options{}))
	response := kmsg.NewPtrFetchResponse()
	response.Version = kafkaproto.MaxFetchVersion
	topic, partition := kmsg.NewFetchResponseTopic(), kmsg.NewFetchResponseTopicPartition()
	partition.ErrorCode = kerr.TopicAuthorizationFailed.Code
	topic.Partitions = append(topic.Partitions, partition)
	response.Topics = append(response.Topics, topic)
	answer(leader, response.AppendTo([]byte{0, 0, 0, 7, 0}))
	if got, err := f.Fetch(2); err == nil {
		t.Errorf("the follower got %d bytes that turn it away", len(got))
	}
	awaitDirect(t, follower, "ClusterAction")
}

// The daemon is well, but its broker cannot be reached by its advertised address. Fetchers would try again all the time.
func TestTheLeadersBrokerCannotBeReached(t *testing.T) {
	c := start(t, 2, mem.New(mem.Options{}))
	leader, follower := c.Hosts[0], c.Hosts[1]
	if err := follower.AwaitLeaders(1); err != nil {
		t.Fatal(err)
	}
	leader.Metadata.Brokers = slices.Clone(leader.Metadata.Brokers)
	unreachable := proto.CloneOf(leader.Metadata.Brokers[0])
	unreachable.Port = 1
	leader.Metadata.Brokers[0] = unreachable
	if err := leader.Report(); err != nil {
		t.Fatal(err)
	}
	for deadline := time.Now().Add(10 * time.Second); ; { // The daemon learns it a moment later.
		if _, err := follower.Connect(1); err != nil {
			break
		}
		if time.Now().After(deadline) {
			t.Fatal("fetches are still led to the broker")
		}
	}
	awaitDirect(t, follower, "connection refused")
}

// awaitDirect waits until a fetch from the only leader is direct for a reason that contains the text.
func awaitDirect(t *testing.T, follower *relaytest.Host, text string) {
	t.Helper()
	for deadline := time.Now().Add(10 * time.Second); ; time.Sleep(10 * time.Millisecond) {
		why := ""
		for _, p := range follower.Relay.Status().Peers {
			why = p.FallbackReason
		}
		if strings.Contains(why, text) {
			return
		}
		if time.Now().After(deadline) {
			t.Fatalf("fetches from the leader are direct because %q, want %q", why, text)
		}
	}
}

// The follower's daemon is of a release to come. It speaks today's version with this one.
func TestFollowerIsUpgradedFirst(t *testing.T) {
	leader, _, f := one(t, mem.New(mem.Options{}))
	exchange(t, leader, f, 0, 0)
	c, err := (&net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 2)}}).Dial("tcp", leader.Relay.Status().Listen)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	w := wire.New(c)
	hello := &relayv1.Handshake{
		Version: 9, ClusterId: relaytest.ClusterID, Follower: 2, Leader: 1, Zones: []string{"a", "new"},
		SecurityProtocol: "PLAINTEXT",
	}
	hello.ProtoReflect().SetUnknown(protowire.AppendVarint(protowire.AppendTag(nil, 1000, protowire.VarintType), 1))
	var welcome relayv1.Ack
	if err := errors.Join(w.Send(wire.KindHandshake, hello), w.Expect(wire.KindAck, &welcome)); err != nil {
		t.Fatal(err)
	}
	if welcome.Error != "" || welcome.Version != 1 {
		t.Errorf("welcomed with %v", &welcome)
	}
}

// When the leader's daemon is gone the fetcher's connection ends at once, and the leader is not listed any more.
func TestPathFails(t *testing.T) {
	leader, follower, f := one(t, mem.New(mem.Options{}))
	exchange(t, leader, f, 0, 0)
	start := time.Now()
	leader.Stop()
	if _, err := f.Fetch(2); err == nil {
		t.Error("fetched through a daemon that is gone")
	}
	if err := follower.AwaitLeaders(0); err != nil {
		t.Fatal(err)
	}
	if took := time.Since(start); took > 5*time.Second {
		t.Errorf("noticed after %v", took)
	}
}

// A planned stop waits until every fetcher has moved.
func TestDrain(t *testing.T) {
	leader, follower, f := one(t, mem.New(mem.Options{}))
	exchange(t, leader, f, 0, 0)
	drained := make(chan struct{})
	go func() {
		defer close(drained)
		leader.Relay.Drain(t.Context())
	}()
	if err := follower.AwaitLeaders(0); err != nil {
		t.Fatal(err)
	}
	exchange(t, leader, f, 10, 0) // What is under way still works.
	select {
	case <-drained:
		t.Error("drained although a fetcher is connected")
	default:
	}
	f.Close()
	<-drained
}

func TestRoutesReachTheFollower(t *testing.T) {
	c := start(t, 2, mem.New(mem.Options{}))
	leader, follower := c.Hosts[0], c.Hosts[1]
	expect := func(want ...*walbridgev1.RelayedTopic) {
		t.Helper()
		if err := errors.Join(leader.Report(), follower.Await(func(m *walbridgev1.SessionResponse) bool {
			return proto.Equal(m.Routes[1], &walbridgev1.Routes{Topics: want})
		})); err != nil {
			t.Fatal(err)
		}
	}
	topic := leader.Metadata.Traffic.Topics[0]
	expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic})
	topic.Followers[0].LaggingPartitions = make([]int32, 100_000) // Larger than a handshake message may be.
	expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic, LaggingPartitions: topic.Followers[0].LaggingPartitions})
	topic.Rule = walbridgev1.TopicRule_TOPIC_RULE_TOPIC_DISABLED
	expect()
	topic.Rule, topic.Followers[0].LaggingPartitions = walbridgev1.TopicRule_TOPIC_RULE_INCLUDED, nil
	expect(&walbridgev1.RelayedTopic{Name: relaytest.Topic})
	leader.Metadata.Traffic = nil // The last report expires.
	expect()
}

func TestBothDaemonsReportAFallback(t *testing.T) {
	leader, follower, _ := one(t, mem.New(mem.Options{}))
	const cause = "fallback for 1 s: a fetch is overdue"
	follower.Metadata.Fallbacks = map[int32]string{1: cause}
	if err := errors.Join(follower.Report(), leader.Await(func(*walbridgev1.SessionResponse) bool {
		return leader.Relay.Status().Peers[0].FollowerCooldownReason == cause
	})); err != nil {
		t.Fatal(err)
	}
	if p := follower.Relay.Status().Peers[0]; !p.FallbackActive || !strings.HasPrefix(p.FallbackReason, cause) {
		t.Errorf("the follower reports %v", p)
	}
}

func TestSustainedLagRequestsAFallback(t *testing.T) {
	leader, follower, _ := one(t, mem.New(mem.Options{}))
	leader.Metadata.Traffic.IntervalMillis = 3000
	leader.Metadata.Traffic.Topics[0].Followers[0].LagMillis = 60_000
	if err := errors.Join(leader.Report(), follower.Await(func(m *walbridgev1.SessionResponse) bool {
		return strings.Contains(m.Routes[1].GetFallback(), "replication lag")
	})); err != nil {
		t.Fatal(err)
	}
}
