//go:build integration

package s3_test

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
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/s3"
)

// childZone, if set in the environment, makes the test binary a client that appends objects to that zone until it is
// killed.
const childZone = "WALBRIDGE_TEST_CHILD_ZONE"

func TestMain(m *testing.M) {
	if zone := os.Getenv(childZone); zone != "" {
		fmt.Println("failed", appendForEver(zone))
		os.Exit(1)
	}
	os.Exit(m.Run())
}

const killedBytes = 8 << 20

// killedContent returns the content of the n-th object.
func killedContent(n int) []byte {
	return bytes.Repeat(fmt.Appendf(nil, "%016d", n), killedBytes/16)
}

func appendForEver(zone string) error {
	ctx := context.Background()
	o, err := s3.ParseURL(zone)
	if err != nil {
		return err
	}
	b, err := s3.Open(ctx, o)
	if err != nil {
		return err
	}
	for n := 0; ; n++ {
		fmt.Println("start", n)
		if err := backends.Write(ctx, b, fmt.Sprintf("killed/%d", n), killedContent(n)); err != nil {
			return err
		}
		fmt.Println("stored", n)
	}
}

// If a client is killed during a PUT, that object is absent or complete, and all acknowledged objects exist.
func TestKilledClient(t *testing.T) {
	server := startVersitygw(t, "zone-a")
	for round := range 8 {
		t.Run(fmt.Sprint(round), func(t *testing.T) {
			zone := zoneURL("zone-a", fmt.Sprintf("round/%d", round), server.URL())
			stored := runAndKill(t, zone, 1+round%3, rand.N(30*time.Millisecond))
			b := open(t, parse(t, zone))
			found := map[string]bool{}
			for o, err := range b.List(within(t, opTimeout), "killed") {
				require.NoError(t, err)
				found[o.Name] = true
				var n int
				_, scanErr := fmt.Sscanf(o.Name, "killed/%d", &n)
				require.NoError(t, scanErr)
				require.EqualValues(t, killedBytes, o.Size, o.Name)
				wantContent(t, b, o.Name, killedContent(n))
			}
			for n := range stored {
				require.Contains(t, found, fmt.Sprintf("killed/%d", n), "an acknowledged object")
			}
		})
	}
}

// runAndKill runs the client, kills it some time after it has started the n-th object, and returns how many it has
// stored.
func runAndKill(t *testing.T, zone string, n int, after time.Duration) (stored int) {
	t.Helper()
	self, err := os.Executable()
	require.NoError(t, err)
	child := exec.CommandContext(within(t, time.Minute), self)
	child.Env = append(os.Environ(), childZone+"="+zone)
	child.Stderr = os.Stderr
	out, err := child.StdoutPipe()
	require.NoError(t, err)
	require.NoError(t, child.Start())
	lines := bufio.NewScanner(out)
	for lines.Scan() {
		switch line := lines.Text(); {
		case line == fmt.Sprint("start ", n):
			timer := time.AfterFunc(after, func() { _ = child.Process.Kill() })
			defer timer.Stop()
		case strings.HasPrefix(line, "stored"):
			stored++
		case strings.HasPrefix(line, "failed"):
			t.Fatal(line)
		}
	}
	_ = child.Wait() // killed
	require.GreaterOrEqual(t, stored, n, "objects stored before the kill")
	return stored
}
