package load

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// program is a producer in a child process. See [SteadyConfig.Program] for the protocol.
type program struct {
	*process.Process
	stdin *os.File

	mu      sync.Mutex
	sent    int
	pending map[string]func(offset int64, err error) // by ID
	err     error                                    // set when the process has exited
}

// startProgram starts the process, and kills it when ctx is done.
func startProgram(ctx context.Context, spec process.Spec) (*program, error) {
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
	spec.Stdin, spec.Stdout = childIn, childOut
	p := &program{stdin: stdin, pending: map[string]func(int64, error){}}
	if p.Process, err = process.Start(spec); err != nil {
		return nil, errors.Join(err, stdin.Close(), stdout.Close())
	}
	context.AfterFunc(ctx, p.Kill)
	go func() {
		readErr := p.readResults(stdout)
		p.Kill()
		p.mu.Lock()
		defer p.mu.Unlock()
		p.err = errors.Join(readErr, p.ExitErr(), stdin.Close(), stdout.Close())
		for _, complete := range p.pending {
			complete(0, p.err)
		}
	}()
	return p, nil
}

// produce is like [kgo.Client.Produce]. It blocks while the pipe is full.
func (p *program) produce(_ context.Context, r *kgo.Record, promise func(*kgo.Record, error)) {
	p.mu.Lock()
	id, err := strconv.Itoa(p.sent), p.err
	p.sent++
	if err == nil {
		p.pending[id] = func(offset int64, result error) {
			r.Offset = offset
			promise(r, result)
		}
	}
	p.mu.Unlock()
	if err != nil {
		promise(r, err)
	} else if _, err := fmt.Fprintf(p.stdin, "%s %d %x\n", id, r.Partition, r.Value); err != nil {
		p.Kill() // Fails the pending records.
	}
}

// readResults completes records until the output ends or is malformed.
func (p *program) readResults(stdout *os.File) error {
	lines := bufio.NewScanner(stdout)
	for lines.Scan() {
		id, result, _ := strings.Cut(lines.Text(), " ")
		p.mu.Lock()
		complete := p.pending[id]
		delete(p.pending, id)
		p.mu.Unlock()
		if complete == nil {
			return fmt.Errorf("unexpected output %q", lines.Text())
		}
		offset, err := strconv.ParseInt(result, 10, 64)
		if err != nil {
			err = errors.New(result)
		}
		complete(offset, err)
	}
	return lines.Err()
}
