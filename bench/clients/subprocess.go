package clients

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/integration/harness/artifact"
	"github.com/walbridge/walbridge/integration/harness/kafka"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// subprocess is a driver in another language. Its arguments are the brokers and the record size. For each input line
// "kind topic partitions count rate" it runs that workload and prints its results as a JSON array. It exits on any
// error.
type subprocess struct {
	process       *process.Process
	stdin, stdout *os.File
}

func startJava(dir string, brokers []string) (driver, error) {
	java, javaErr := artifact.Java()
	libs, libsErr := artifact.KafkaLibs(kafka.Newest)
	tools, toolsErr := artifact.KafkaTools(kafka.Newest)
	if err := errors.Join(javaErr, libsErr, toolsErr); err != nil {
		return nil, err
	}
	return startSubprocess(dir, brokers, "Driver.java", java, "-Xms512m", "-Xmx512m", "-cp", tools+":"+filepath.Join(libs, "*"))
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
		Args: append(options, filepath.Join(root, "bench", "clients", source), strings.Join(brokers, ","), strconv.Itoa(recordBytes)),
	})
	if err != nil {
		return nil, errors.Join(err, stdin.Close(), stdout.Close())
	}
	return &subprocess{p, stdin, stdout}, nil
}

func (s *subprocess) run(ctx context.Context, w workload) (float64, error) {
	results, err := s.runOn(ctx, w, w.topic())
	if err != nil {
		return 0, err
	}
	return results[0], nil
}

// runOn runs the workload on the given topic, and returns all its results.
func (s *subprocess) runOn(ctx context.Context, w workload, topic string) (results Samples, err error) {
	defer context.AfterFunc(ctx, s.process.Kill)()
	if _, err = fmt.Fprintln(s.stdin, w.kind, topic, w.partitions, w.count, w.rate); err == nil {
		err = json.NewDecoder(s.stdout).Decode(&results)
	}
	if err != nil {
		s.process.Kill()
		return nil, errors.Join(ctx.Err(), err, s.process.ExitErr())
	}
	return results, nil
}

func (s *subprocess) close() {
	s.process.Kill()
	_ = s.stdin.Close()
	_ = s.stdout.Close()
}
