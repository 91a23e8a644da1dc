package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/stretchr/testify/require"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
	"golang.org/x/time/rate"

	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// shardLinkBytesPerSecond is the bandwidth from the bucket to each host. It leaves the cores mostly idle, and carries a
// replay's read-ahead within the timeout of a read.
const shardLinkBytesPerSecond = 5e6

// scaleSpeedupPart compares three shards and the run that finishes their work with one replay.
func scaleSpeedupPart(t *trial) []Row {
	const topic, brokers, recordBytes = "shared", 3, 10_000
	values := make([]byte, 270e6)
	if quick {
		values = values[:6e6]
	}
	_, _ = rand.Read(values) // It never fails.
	start := func(cfg testbed.Config) *testbed.Testbed {
		cfg.Dir, cfg.NoProxies = t.tempDir(testbed.TmpfsDir()), true
		bed, err := testbed.Start(t.ctx, cfg)
		require.NoError(t, err)
		t.stopWith(bed.Close)
		return bed
	}
	source := start(testbed.Config{Zones: brokers, Upload: topic, Latency: latency.Standard})
	require.NoError(t, source.CreateTopicOn(t.ctx, topic, nil, []int32{1}, []int32{2}, []int32{3}))
	client, err := kafka.NewClient(source.Cluster.Addresses(), kgo.RecordPartitioner(kgo.RoundRobinPartitioner()))
	require.NoError(t, err)
	defer client.Close()
	results := kgo.AbortingFirstErrPromise(client)
	for i := 0; i < len(values); i += recordBytes {
		client.Produce(t.ctx, &kgo.Record{Topic: topic, Value: values[i : i+recordBytes]}, results.Promise())
	}
	require.NoError(t, results.Err())
	target := start(testbed.Config{Zones: 1, Stock: true})
	args := []string{"backup", "replay", "--all-topics", "--bootstrap-server", target.Cluster.Addresses()[0]}
	total := fmt.Sprintf(" %d records to 1 topic", len(values)/recordBytes)
	require.NoError(t, await.Until(t.ctx, 2*time.Minute, "the backup has all records", func(ctx context.Context) error {
		out, err := source.Zones[0].Daemon.Run(ctx, append(args, "--dry-run")...)
		if err == nil && !strings.Contains(string(out), total) {
			return fmt.Errorf("%s", out)
		}
		return err
	}))
	for _, z := range source.Zones {
		z.Broker.Kill()
		z.Daemon.Kill()
	}

	// Each element of steps has the flags of the commands that run at the same time.
	seconds := func(steps ...[]string) float64 {
		began := time.Now()
		var last []byte
		for _, flags := range steps {
			var hosts errgroup.Group
			for i, flag := range flags {
				command := behindSlowLink(t, source, append(args, flag)...)
				hosts.Go(func() error {
					out, err := command.CombinedOutput()
					if i == 0 {
						last = out
					}
					if err != nil {
						return fmt.Errorf("%s: %w: %s", flag, err, out)
					}
					return nil
				})
			}
			require.NoError(t, hosts.Wait())
		}
		elapsed := time.Since(began).Seconds()
		logf("%v took %.1f s", steps, elapsed)
		require.Contains(t, string(last), total)
		_, err := target.Admin().DeleteTopic(t.ctx, topic)
		require.NoError(t, err)
		t.sleep(2 * time.Second) // The broker applies the deletion.
		return elapsed
	}
	busy := new(machine).measureBusy(t)
	one := seconds([]string{"--output=text"})
	three := seconds([]string{"--shard=0/3", "--shard=1/3", "--shard=2/3"}, []string{"--finish"})
	return []Row{{
		Name: "scale.shard_speedup", Unit: "x", Value: one / three, Baseline: 1, Busy: busy(),
		Note: fmt.Sprintf("%d MB of three brokers, and %.0f MB/s from one bucket to each host: %.0f s with three shards and --finish, and %.0f s without",
			len(values)/1e6, shardLinkBytesPerSecond/1e6, three, one),
	}}
}

// behindSlowLink returns a command that reaches a testbed's buckets through a link of its own.
func behindSlowLink(t *trial, bed *testbed.Testbed, args ...string) *exec.Cmd {
	daemon := bed.Zones[0].Daemon
	content, err := os.ReadFile(daemon.ConfigFile())
	require.NoError(t, err)
	config, link := string(content), rate.NewLimiter(shardLinkBytesPerSecond, 64<<10)
	for _, bucket := range bed.Buckets {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		require.NoError(t, err)
		t.cleanup(listener.Close)
		address := strings.TrimPrefix(bucket.URL(), "http://")
		require.Contains(t, config, address)
		config = strings.ReplaceAll(config, address, listener.Addr().String())
		go forward(listener, address, link)
	}
	path := filepath.Join(t.tempDir(""), "walbridge.yaml")
	require.NoError(t, os.WriteFile(path, []byte(config), 0o600))
	command := daemon.Command(t.ctx, args...)
	command.Args[len(command.Args)-1] = path // It is the value of --config.
	return command
}

// forward connects the clients of a listener to a server, whose responses share a link.
func forward(listener net.Listener, address string, link *rate.Limiter) {
	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer client.Close()
			server, err := net.Dial("tcp", address)
			if err != nil {
				return
			}
			go func() {
				defer server.Close()
				_, _ = io.Copy(server, client) // The client sees any failure.
			}()
			_, _ = io.Copy(limitedWriter{client, link}, server)
		}()
	}
}

type limitedWriter struct {
	to   io.Writer
	link *rate.Limiter
}

func (w limitedWriter) Write(p []byte) (int, error) {
	time.Sleep(w.link.ReserveN(time.Now(), len(p)).Delay()) // io.Copy writes at most 32 KiB.
	return w.to.Write(p)
}
