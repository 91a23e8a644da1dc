package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// subprocess is a driver in another language. Its arguments are the brokers and the record size. For each input line
// "kind topic partitions count rate" it runs that workload and prints its result. It exits on any error.
type subprocess struct {
	process       *process.Process
	stdin, stdout *os.File
}

// OnlyC1 is the JVM option that disables the optimizing compiler. On two cores, that compiler needs longer for the paths of all
// workloads than the benchmark may take, and until then the JVM runs profiling code, which is several times slower.
const OnlyC1 = "-XX:TieredStopAtLevel=1"

// javaCommand returns the java command, and its options for a client of Kafka.
func javaCommand() (java string, options []string, err error) {
	java, javaErr := artifact.Java()
	tools, toolsErr := artifact.KafkaTools(kafka.Newest)
	options = slices.Concat(kafka.BenchmarkOptions, []string{OnlyC1, "-Xms512m", "-Xmx512m", "-cp", tools})
	return java, options, errors.Join(javaErr, toolsErr)
}

func startJava(dir string, brokers []string) (driver, error) {
	java, options, err := javaCommand()
	if err != nil {
		return nil, err
	}
	return startSubprocess(dir, brokers, "Driver.java", java, options...)
}

func startLibrdkafka(dir string, brokers []string) (driver, error) {
	python, err := artifact.Librdkafka()
	if err != nil {
		return nil, err
	}
	return startSubprocess(dir, brokers, "driver.py", python)
}

func startSubprocess(dir string, brokers []string, source, interpreter string, options ...string) (driver, error) {
	root, err := artifact.Root()
	if err != nil {
		return nil, err
	}
	childIn, stdin, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer childIn.Close()
	stdout, childOut, err := os.Pipe()
	if err != nil {
		return nil, errors.Join(err, stdin.Close())
	}
	defer childOut.Close()
	p, err := process.Start(process.Spec{
		Name: source, Path: interpreter, Log: filepath.Join(dir, source+".log"), Stdin: childIn, Stdout: childOut,
		Args: append(options, filepath.Join(root, "bench", "clients", source), strings.Join(brokers, ","), strconv.Itoa(RecordBytes)),
	})
	if err != nil {
		return nil, errors.Join(err, stdin.Close(), stdout.Close())
	}
	return &subprocess{p, stdin, stdout}, nil
}

func (s *subprocess) run(ctx context.Context, w Workload) (result float64, err error) {
	defer context.AfterFunc(ctx, s.process.Kill)()
	if _, err = fmt.Fprintln(s.stdin, w.Kind, w.Topic, w.Partitions, w.Count, w.Rate); err == nil {
		err = json.NewDecoder(s.stdout).Decode(&result)
	}
	if err != nil {
		s.process.Kill()
		return 0, errors.Join(ctx.Err(), err, s.process.ExitErr())
	}
	return result, nil
}

func (s *subprocess) close() {
	s.process.Kill()
	_ = s.stdin.Close()
	_ = s.stdout.Close()
}
