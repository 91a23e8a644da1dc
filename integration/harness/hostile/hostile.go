// Package hostile attacks a daemon through its socket, as a local user could, while a legitimate client uploads. The
// daemon suite checks that the uploads succeed, and the benchmarks measure their latency.
package hostile

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/daemon"
	"github.com/walbridge/walbridge/integration/harness/process"
)

// Attack is one behavior of a hostile client.
type Attack struct {
	Name string
	// run attacks until ctx is canceled. It returns an error if the attack cannot start, or if the daemon accepts a
	// request that it must reject.
	run func(ctx context.Context, target Target) error
}

// Attacks lists all attacks.
var Attacks = []Attack{
	{"oversized message", sendOversizedMessages},
	{"slowloris", trickleUploads},
	{"incomplete messages", sendIncompleteMessages},
	{"idle connections", holdIdleConnections},
	{"rapid reset", cancelUploads},
	{"unread responses", leaveFetchesUnread},
	{"random bytes", sendRandomBytes},
	{"invalid fields", sendInvalidFields},
}

// Target is a running daemon.
type Target struct {
	Daemon    *daemon.Daemon
	ClusterID string
	// Seed determines the random bytes that attacks send.
	Seed uint64
}

// Upload sends count legitimate uploads at 6.5 MB/s and returns their latencies. It fails if any upload fails.
func (t Target) Upload(ctx context.Context, count int) ([]time.Duration, error) {
	request := t.newUpload(64 << 10)
	latencies := make([]time.Duration, count)
	errs := make([]error, count)
	var uploads sync.WaitGroup
	tick := time.Tick(10 * time.Millisecond)
	for i := range count {
		<-tick
		uploads.Go(func() {
			call, cancel := context.WithTimeout(ctx, 10*time.Second)
			defer cancel()
			start := time.Now()
			_, errs[i] = request.Do(call, t.Daemon.Client())
			latencies[i] = time.Since(start)
		})
	}
	uploads.Wait()
	if err := cmp.Or(errs...); err != nil {
		return nil, fmt.Errorf("a legitimate upload failed: %w", err)
	}
	return latencies, nil
}

// UploadDuring runs [Target.Upload] during an attack. An earlier upload must have established the legitimate client's
// connection. UploadDuring returns once the daemon has closed the attack's connections, which would otherwise count
// towards this user's limit and block the next attack.
func (t Target) UploadDuring(ctx context.Context, attack Attack, count int) ([]time.Duration, error) {
	socketsBefore := len(process.Sockets(t.Daemon.PID()))
	attackCtx, stopAttack := context.WithCancel(ctx)
	attackErr := make(chan error, 1)
	go func() { attackErr <- attack.run(attackCtx, t) }()

	latencies, uploadErr := t.Upload(ctx, count)
	stopAttack()
	if err := errors.Join(uploadErr, <-attackErr); err != nil {
		return nil, fmt.Errorf("%s: %w", attack.Name, err)
	}
	err := await.Until(ctx, 2*time.Minute, "the attack's connections are closed", func(context.Context) error {
		if sockets := len(process.Sockets(t.Daemon.PID())); sockets > socketsBefore {
			return fmt.Errorf("%d sockets are open, and %d were before the attack", sockets, socketsBefore)
		}
		return nil
	})
	return latencies, err
}

func (t Target) newUpload(size int) daemon.UploadRequest {
	return daemon.NewUpload(make([]byte, size))
}
