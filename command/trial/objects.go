package trial

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/oklog/ulid/v2"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/sleep"
	"github.com/walbridge/walbridge/server/config"
)

// DirPrefix starts the name of every trial's directory. A ULID follows it.
const DirPrefix = "walbridge-trial-"

const (
	// objectLifetime is how long a closed object is kept during the load. Followers read it within seconds.
	objectLifetime = 30 * time.Second
	// expiryInterval is the time between two deletions of expired objects during the load.
	expiryInterval = 10 * time.Second
	// lateWriteTime is how long a store is assumed to execute a write after the client has abandoned it.
	lateWriteTime = 10 * time.Second
	// slowWrite is the duration from which even a successful write may include an attempt that the backend abandoned
	// and repeated. The relay gives its first attempt slightly more time than this.
	slowWrite = 250 * time.Millisecond
	// deleteAttempts is how often the final deletion is tried, with deleteBackoff between the attempts.
	deleteAttempts = 3
	deleteBackoff  = time.Second
)

func newDir() string {
	return DirPrefix + ulid.MustNew(ulid.Now(), rand.Reader).String()
}

// IsTrialDir reports whether dir has the form of [Trial.Dir].
func IsTrialDir(dir string) bool {
	id, hasPrefix := strings.CutPrefix(dir, DirPrefix)
	_, err := ulid.ParseStrict(id)
	return hasPrefix && err == nil
}

// Delete deletes the objects that an earlier trial left in dir, and returns their number. It rejects any other kind of
// directory. It continues with the next zone after an error.
func Delete(ctx context.Context, zones []config.Zone, dir string) (int, error) {
	if !IsTrialDir(dir) {
		return 0, fmt.Errorf("%q is not the directory of a trial", dir)
	}
	total := 0
	var errs []error
	for _, z := range zones {
		deleted, err := deleteFromZone(ctx, z, dir)
		total += deleted
		if err != nil {
			errs = append(errs, remainingObjectsError(z, dir, err))
		}
	}
	return total, errors.Join(errs...)
}

func deleteFromZone(ctx context.Context, z config.Zone, dir string) (int, error) {
	client, err := openBucket(ctx, z.URL)
	if err != nil {
		return 0, err
	}
	defer client.Close()
	return newInventory(dir).sweep(ctx, client)
}

func remainingObjectsError(z config.Zone, dir string, cause error) error {
	return fmt.Errorf("objects may remain in the directory %s of %s: %w",
		dir, backends.RedactURL(z.URL), backends.RedactError(cause, z.URL))
}

// inventory tracks the objects that a trial may have created in one bucket. A listing alone is not enough, because the
// permission to list may be missing, and because a write can take effect after its timeout. It is safe for concurrent
// use.
type inventory struct {
	dir string

	mu sync.Mutex
	// closedAt has an entry for each object that has not been deleted. The time is zero while the object is open.
	closedAt map[string]time.Time
	// settledAt is the time after which no abandoned write is expected to take effect.
	settledAt time.Time
}

func newInventory(dir string) *inventory {
	return &inventory{dir: dir, closedAt: map[string]time.Time{}}
}

// add records an object. It must be called before the first request that could create the object.
func (v *inventory) add(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.closedAt[name] = time.Time{}
}

// markClosed records that an object receives no more writes.
func (v *inventory) markClosed(name string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.closedAt[name] = time.Now()
}

// remove forgets objects whose deletion the store has confirmed.
func (v *inventory) remove(names []string) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, name := range names {
		delete(v.closedAt, name)
	}
}

// observeWrite postpones the last deletion if the store might still execute a write that has just returned.
func (v *inventory) observeWrite(elapsed time.Duration, err error) {
	hasKnownOutcome := err == nil || isRejection(err)
	if hasKnownOutcome && elapsed < slowWrite {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	v.settledAt = time.Now().Add(lateWriteTime)
}

// isRejection reports whether err is a response with which the store has refused a write.
func isRejection(err error) bool {
	status := httpStatus(err)
	isRedirectOrClientError := status >= 300 && status < 500
	return isRedirectOrClientError || errors.Is(err, backends.ErrExists) || errors.Is(err, backends.ErrDenied)
}

// expire deletes expired objects until ctx is done. This limits the storage that a long trial uses, and what a killed
// process leaves behind.
func (v *inventory) expire(ctx context.Context, client backends.Bucket) {
	for sleep.For(ctx, expiryInterval) == nil {
		names := v.expiredNames()
		if len(names) == 0 {
			continue
		}
		deleteCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		deleted, _ := client.Delete(deleteCtx, names) // The client counts the error, and the next round tries again.
		cancel()
		v.remove(deleted)
	}
}

func (v *inventory) expiredNames() []string {
	v.mu.Lock()
	defer v.mu.Unlock()
	var names []string
	for name, closedAt := range v.closedAt {
		if !closedAt.IsZero() && time.Since(closedAt) >= objectLifetime {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// deleteAll deletes all objects after the writers have stopped. If a write may still take effect, it deletes the
// objects at once, in case the process is killed next, and again after lateWriteTime.
func (v *inventory) deleteAll(ctx context.Context, client backends.Bucket) error {
	v.mu.Lock()
	settledAt := v.settledAt
	v.mu.Unlock()
	if time.Now().Before(settledAt) {
		_, _ = v.sweep(ctx, client) // The next sweep reports any objects that remain.
		_ = sleep.For(ctx, time.Until(settledAt))
	}
	for attempt := 1; ; attempt++ {
		_, err := v.sweep(ctx, client)
		if err == nil || attempt == deleteAttempts {
			return err
		}
		_ = sleep.For(ctx, deleteBackoff)
	}
}

// sweep deletes the objects that are either tracked or listed in the directory, and returns their number. It returns
// nil only if the listing was complete and the store has confirmed every deletion.
func (v *inventory) sweep(ctx context.Context, client backends.Bucket) (int, error) {
	listErr := v.addListed(ctx, client)

	v.mu.Lock()
	names := slices.Sorted(maps.Keys(v.closedAt))
	v.mu.Unlock()

	// Each request gets its own timeout, so that any number of objects can be deleted.
	const namesPerRequest = 1000
	count := 0
	for chunk := range slices.Chunk(names, namesPerRequest) {
		deleteCtx, cancel := context.WithTimeout(ctx, requestTimeout)
		deleted, err := client.Delete(deleteCtx, chunk)
		cancel()
		v.remove(deleted)
		count += len(deleted)
		if err == nil && len(deleted) < len(chunk) {
			err = errors.New("the store did not confirm the deletion")
		}
		if err != nil {
			return count, fmt.Errorf("%s could not be deleted: %w", human.Count(len(names)-count, "object"), err)
		}
	}
	return count, listErr
}

// addListed adds the objects that the store lists in the directory.
func (v *inventory) addListed(ctx context.Context, client backends.Bucket) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	for object, err := range client.List(ctx, v.dir) {
		if err != nil {
			return err
		}
		// Do not rely on the store's filter: a faulty listing must not cause the deletion of other objects.
		if strings.HasPrefix(object.Name, v.dir+"/") {
			v.markClosed(object.Name)
		}
	}
	return nil
}
