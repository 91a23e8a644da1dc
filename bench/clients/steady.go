package clients

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/IBM/sarama"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/internal/sleep"
)

const (
	// SteadyRate is the load of a steady producer, in records per second.
	SteadyRate = 2000
	// steadyBurst is the number of records between two sleeps, which would otherwise take most of the CPU time.
	steadyBurst = 10
	// SteadyCommand is the first argument with which [StartSteady] runs the current program. It must call [ProduceSteadily].
	SteadyCommand = "steady-producer"
)

// SteadyLibraries lists the values of [Steady.Library].
var SteadyLibraries = []string{"java", "librdkafka", "franz-go", "sarama"}

// Steady is a producer that sends SteadyRate records per second to a topic.
type Steady struct {
	Library string
	// IsTuned selects the settings of docs/guides/clients.md for zonal buckets, instead of the library's defaults.
	IsTuned bool
	Brokers []string
	Topic   string
}

// StartSteady starts the producer as a process of its own, so that the caller can measure its CPU time. The process logs to a
// file in dir, and runs until the caller kills it.
func StartSteady(dir string, s Steady) (*process.Process, error) {
	spec := process.Spec{Name: s.Library, Log: filepath.Join(dir, s.Library+".log")}
	brokers := strings.Join(s.Brokers, ",")
	ifTuned := func(settings ...string) []string {
		if !s.IsTuned {
			return nil
		}
		return settings
	}
	var err error
	switch s.Library {
	case "java":
		spec.Path, spec.Args, err = javaCommand()
		spec.Args = slices.Concat(spec.Args, []string{
			"org.apache.kafka.tools.ProducerPerformance", "--topic", s.Topic, "--num-records", "1000000000",
			"--throughput", strconv.Itoa(SteadyRate), "--record-size", strconv.Itoa(RecordBytes),
			"--command-property", "bootstrap.servers=" + brokers,
		}, ifTuned("batch.size=262144", "linger.ms=10"))
	case "librdkafka":
		root, rootErr := artifact.Root()
		spec.Path, err = artifact.Librdkafka()
		err = errors.Join(err, rootErr)
		spec.Args = slices.Concat([]string{
			filepath.Join(root, "bench", "clients", "steady.py"), s.Topic, strconv.Itoa(SteadyRate), strconv.Itoa(steadyBurst),
			strconv.Itoa(RecordBytes), "bootstrap.servers=" + brokers,
		}, ifTuned("enable.idempotence=true", "linger.ms=50"))
	default:
		spec.Path, err = os.Executable()
		spec.Args = []string{SteadyCommand, s.Library, strconv.FormatBool(s.IsTuned), brokers, s.Topic}
	}
	if err != nil {
		return nil, err
	}
	return process.Start(spec)
}

// ProduceSteadily is the steady producer of the Go libraries. args are those after SteadyCommand. It returns the first error.
func ProduceSteadily(ctx context.Context, args []string) error {
	s := Steady{Library: args[0], IsTuned: args[1] == "true", Brokers: strings.Split(args[2], ","), Topic: args[3]}
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)
	connect := s.connectFranz
	if s.Library == "sarama" {
		connect = s.connectSarama
	}
	send, err := connect(ctx, fail)
	if err != nil {
		return err
	}
	values := make([]byte, SteadyRate*RecordBytes) // It is larger than a batch, because franz-go compresses by default.
	rand.Read(values)
	start := time.Now()
	for sent := 0; sleep.For(ctx, time.Duration(sent)*time.Second/SteadyRate-time.Since(start)) == nil; {
		for range steadyBurst {
			send(values[sent%SteadyRate*RecordBytes:][:RecordBytes])
			sent++
		}
	}
	return fmt.Errorf("%s: %w", s.Library, context.Cause(ctx))
}

// connectFranz has no tuning, because we recommend franz-go's defaults.
func (s Steady) connectFranz(ctx context.Context, fail func(error)) (send func([]byte), err error) {
	client, err := kgo.NewClient(kgo.SeedBrokers(s.Brokers...))
	check := func(_ *kgo.Record, err error) {
		if err != nil {
			fail(err)
		}
	}
	return func(value []byte) { client.Produce(ctx, &kgo.Record{Topic: s.Topic, Value: value}, check) }, err
}

func (s Steady) connectSarama(_ context.Context, fail func(error)) (send func([]byte), err error) {
	config := sarama.NewConfig()
	if s.IsTuned {
		config.Producer.Idempotent = true
		config.Producer.RequiredAcks = sarama.WaitForAll
		config.Net.MaxOpenRequests = 1
	}
	producer, err := sarama.NewAsyncProducer(s.Brokers, config)
	if err != nil {
		return nil, err
	}
	go func() { fail(<-producer.Errors()) }()
	return func(value []byte) {
		producer.Input() <- &sarama.ProducerMessage{Topic: s.Topic, Value: sarama.ByteEncoder(value)}
	}, nil
}
