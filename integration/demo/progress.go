package main

import (
	"fmt"
	"os"
	"time"

	"golang.org/x/term"
)

// progress prints timestamped log lines and, on a terminal, a transient status line below them.
type progress struct {
	out        *os.File
	isTerminal bool
	start      time.Time
}

func newProgress(out *os.File) *progress {
	return &progress{out: out, isTerminal: term.IsTerminal(int(out.Fd())), start: time.Now()}
}

// setStatus replaces the status line.
func (p *progress) setStatus(format string, args ...any) {
	if p.isTerminal {
		fmt.Fprintf(p.out, "\r\x1b[2K%6.1fs  … %s", p.seconds(), fmt.Sprintf(format, args...))
	}
}

// logf prints a permanent line.
func (p *progress) logf(format string, args ...any) {
	p.clear()
	fmt.Fprintf(p.out, "%6.1fs  %s\n", p.seconds(), fmt.Sprintf(format, args...))
}

// clear erases the status line.
func (p *progress) clear() {
	if p.isTerminal {
		fmt.Fprint(p.out, "\r\x1b[2K")
	}
}

func (p *progress) seconds() float64 { return time.Since(p.start).Seconds() }
