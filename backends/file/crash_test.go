package file

import (
	"bufio"
	"context"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"github.com/walbridge/walbridge/backends/backendtest"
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
	b, err := Open(ctx, dir)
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
			if err := backendtest.Append(ctx, w, p); err != nil {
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
	require.NoError(t, Init(dir))
	exe, err := os.Executable()
	require.NoError(t, err)
	cmd := exec.CommandContext(t.Context(), exe)
	cmd.Env = append(os.Environ(), appenderDir+"="+dir)
	out, err := cmd.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, cmd.Start())
	durable := make(map[string]int)
	lines := bufio.NewScanner(out)
	for n := 0; lines.Scan(); n++ {
		var name string
		var end int
		_, scanErr := fmt.Sscan(lines.Text(), &name, &end)
		require.NoError(t, scanErr, lines.Text())
		durable[name] = end
		if n == 50 {
			_ = cmd.Process.Kill() // keep reading: it may have reported more
		}
	}
	require.ErrorContains(t, cmd.Wait(), "killed")
	b := open(t, dir)
	for name, end := range durable {
		backendtest.WantPrefix(t, b, name, bytesOf(name, end))
	}
	for o, err := range b.List(t.Context(), "") {
		require.NoError(t, err)
		backendtest.WantContent(t, b, o.Name, bytesOf(o.Name, int(o.Size)))
	}
}
