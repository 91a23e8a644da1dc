package zonereads

import (
	"bytes"
	"context"
	"embed"
	"fmt"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/netns"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/harness/testbed"
)

// programs are consumers in other languages.
//
//go:embed consume.py Consume.java
var programs embed.FS

// Client is a client library.
type Client struct {
	Name  string
	start func(c *Consumer, dir string, brokers []string) error
}

// The clients. None of them is told its rack.
var (
	FranzGo    = Client{"franz-go", (*Consumer).franzGo}
	Librdkafka = Client{"librdkafka", (*Consumer).librdkafka}
	Java       = Client{"java", (*Consumer).java}
)

// Consumer reads the topic from its start, at an address of its zone.
type Consumer struct {
	Client
	zone *testbed.Zone
	host *netns.Host
	read atomic.Int64 // records
	// ended returns how it ended, or nil while it runs.
	ended func() error
	close func()
}

func (c *Consumer) franzGo(_ string, brokers []string) error {
	client, err := kgo.NewClient(kgo.SeedBrokers(brokers...), kgo.Dialer(c.host.Dial), kgo.ConsumeTopics(topic),
		kgo.ConsumeResetOffset(kgo.NewOffset().AtStart()))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for ctx.Err() == nil {
			c.read.Add(int64(client.PollFetches(ctx).NumRecords()))
		}
	}()
	c.ended = func() error { return nil }
	c.close = func() {
		cancel()
		<-done
		client.Close()
	}
	return nil
}

func (c *Consumer) librdkafka(dir string, brokers []string) error {
	python, err := artifact.Librdkafka()
	if err != nil {
		return err
	}
	return c.run(dir, python, filepath.Join(dir, "consume.py"), strings.Join(brokers, ","), topic)
}

func (c *Consumer) java(dir string, brokers []string) error {
	return c.jvm(dir, strings.Join(brokers, ","), topic)
}

func (c *Consumer) jvm(dir string, args ...string) error {
	java, err := artifact.Java()
	if err != nil {
		return err
	}
	libs, err := artifact.KafkaLibs(c.zone.Broker.Version)
	if err != nil {
		return err
	}
	options := []string{"-Xmx128m", "-XX:TieredStopAtLevel=1", "-cp", filepath.Join(libs, "*"), filepath.Join(dir, "Consume.java")}
	return c.run(dir, java, append(options, args...)...)
}

// run starts a program that prints how many records it has read.
func (c *Consumer) run(dir, path string, args ...string) error {
	p, err := process.Start(process.Spec{
		Name: c.Name, Path: path, Args: args, Log: filepath.Join(dir, c.Name+".log"), Stdout: c, Enter: c.host.Enter,
	})
	if err != nil {
		return err
	}
	c.ended, c.close = p.ExitErr, p.Kill
	return nil
}

// Write takes the numbers that a program prints, a line each.
func (c *Consumer) Write(p []byte) (int, error) {
	lines := bytes.Fields(p)
	if len(lines) == 0 {
		return len(p), nil
	}
	read, err := strconv.ParseInt(string(lines[len(lines)-1]), 10, 64)
	if err != nil {
		return 0, fmt.Errorf("%s printed %q, want a number", c.Name, p)
	}
	c.read.Store(read)
	return len(p), nil
}
