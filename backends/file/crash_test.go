package file_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"strings"
	"testing"

	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/file"
)

// appenderDir, if set, makes the test binary the process that TestKilled kills.
const appenderDir = "WALBRIDGE_TEST_APPENDER_DIR"

func TestMain(m *testing.M) {
	if dir := os.Getenv(appenderDir); dir != "" {
		fmt.Println(appendForever(context.Background(), dir))
		os.Exit(1)
	}
	goleak.VerifyTestMain(m)
}

// appendForever prints the object and its length after every durable Append.
func appendForever(ctx context.Context, dir string) error {
	b, err := file.Open(ctx, dir)
	if err != nil {
		return err
	}
	for i := 0; ; i++ {
		name := fmt.Sprintf("object/%d", i)
		w, err := b.Create(ctx, name)
		if err != nil {
			return err
		}
		for end := 0; end < 1<<20; {
			p := bytesOf(name, 1<<21)[end : end+1+rand.IntN(1<<18)]
			if err := w.Append(ctx, p, backends.Checksum(p)); err != nil {
				return err
			}
			end += len(p)
			fmt.Println(name, end)
		}
		if err := w.Close(ctx); err != nil {
			return err
		}
	}
}

// bytesOf returns the first n bytes of an object.
func bytesOf(name string, n int) []byte {
	p := make([]byte, n)
	var key [32]byte
	copy(key[:], name)
	_, _ = rand.NewChaCha8(key).Read(p)
	return p
}

// After a process is killed during an Append, everything that it reported as durable is readable, followed at most by a
// part of that Append.
func TestKilled(t *testing.T) {
	dir := t.TempDir()
	exe, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), exe)
	cmd.Env = append(os.Environ(), appenderDir+"="+dir)
	out, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	durable := make(map[string]int)
	lines := bufio.NewScanner(out)
	for n := 0; lines.Scan(); n++ {
		var name string
		var end int
		if _, err := fmt.Sscan(lines.Text(), &name, &end); err != nil {
			t.Fatalf("unexpected output %q", lines.Text())
		}
		durable[name] = end
		if n == 50 {
			_ = cmd.Process.Kill() // keep reading: it may have reported more
		}
	}
	if err := cmd.Wait(); err == nil || !strings.Contains(err.Error(), "killed") {
		t.Fatalf("the process ended with %v, want it killed", err)
	}
	b := open(t, dir)
	for name, end := range durable {
		got := make([]byte, end)
		if err := b.ReadAt(t.Context(), name, got, 0); err != nil || !bytes.Equal(got, bytesOf(name, end)) {
			t.Errorf("%s: cannot read back all %d durable bytes, error %v", name, end, err)
		}
	}
	for o, err := range b.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		got := make([]byte, o.Size)
		if err := b.ReadAt(t.Context(), o.Name, got, 0); err != nil || !bytes.Equal(got, bytesOf(o.Name, int(o.Size))) {
			t.Errorf("%s: its %d bytes are not those that were appended, error %v", o.Name, o.Size, err)
		}
	}
}
