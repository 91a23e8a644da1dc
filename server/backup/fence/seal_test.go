package fence_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"log/slog"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"cloud.google.com/go/storage"
	"github.com/stretchr/testify/require"
	"google.golang.org/api/iterator"
	"google.golang.org/grpc/codes"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/backends/gcs"
	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/quorum"
	"github.com/walbridge/walbridge/internal/sim"
	framev1 "github.com/walbridge/walbridge/proto/walbridge/frame/v1"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/format/frame"
	"github.com/walbridge/walbridge/server/write/appender"
)

// These tests run the real SDK against the fake of GCS Rapid, in virtual time. A frame is one byte.

const (
	cluster = "cluster"
	// The old broker has oldEpoch, and the restore fences the epochs below newEpoch.
	oldEpoch, newEpoch  = 7, 8
	zoneA, zoneB, zoneC = 0, 1, 2
)

var (
	zoneNames      = []string{"zone-a", "zone-b", "zone-c"}
	errUnreachable = errors.New("unreachable")
)

// link is one host's path to a bucket. Set its plain fields only while the host is idle.
type link struct {
	backends.Bucket
	isDown atomic.Bool
	// hidesSeals makes the bucket look like one of another type, or like one that is not open yet.
	hidesSeals atomic.Bool
	// createDelay and appendDelay delay the requests for data objects on their way to the bucket.
	createDelay, appendDelay time.Duration
	// seal, if set, replaces Seal.
	seal func(ctx context.Context, dir string) error
}

func (l *link) Caps() backends.Caps {
	caps := l.Bucket.Caps()
	caps.Seals = !l.hidesSeals.Load()
	return caps
}

func (l *link) Seal(ctx context.Context, dir string) error {
	switch {
	case l.isDown.Load():
		return errUnreachable
	case l.seal != nil:
		return l.seal(ctx, dir)
	}
	return l.Bucket.Seal(ctx, dir)
}

func (l *link) ReadAt(ctx context.Context, name string, p []byte, off int64) error {
	if l.isDown.Load() {
		return errUnreachable
	}
	return l.Bucket.ReadAt(ctx, name, p, off)
}

func (l *link) List(ctx context.Context, dir string) iter.Seq2[backends.Object, error] {
	if l.isDown.Load() {
		return func(yield func(backends.Object, error) bool) { yield(backends.Object{}, errUnreachable) }
	}
	return l.Bucket.List(ctx, dir)
}

func (l *link) Create(ctx context.Context, name string) (backends.Writer, error) {
	if l.isDown.Load() {
		return nil, errUnreachable
	}
	if _, _, err := frame.ParseName(name); err != nil {
		return l.Bucket.Create(ctx, name)
	}
	time.Sleep(l.createDelay)
	w, err := l.Bucket.Create(ctx, name)
	return delayedWriter{w, l.appendDelay}, err
}

type delayedWriter struct {
	backends.Writer
	delay time.Duration
}

func (w delayedWriter) Append(ctx context.Context, p []byte, crc uint32) error {
	time.Sleep(w.delay)
	return w.Writer.Append(ctx, p, crc)
}

// world is three buckets, and the frames that daemons have acknowledged.
type world struct {
	t      *testing.T
	server *gcstest.Server
	// incarnations counts the hosts.
	incarnations uint32

	mu           sync.Mutex
	acknowledged []position
}

// position identifies a frame.
type position struct {
	object string
	offset int64
}

func runWorld(t *testing.T, o gcstest.Options, test func(*testing.T, *world)) {
	synctest.Test(t, func(t *testing.T) {
		o.Zonal, o.InMemory, o.Latency = zoneNames, true, gcstest.Rapid
		o.Latency.Finalize, o.Latency.List = 40*time.Millisecond, 40*time.Millisecond
		server, err := gcstest.Start(o)
		require.NoError(t, err)
		t.Cleanup(server.Stop)
		test(t, &world{t: t, server: server})
	})
}

// host is one process: a daemon, or a restore.
type host struct {
	*world
	links  []*link
	zones  *quorum.Bucket
	guard  *fence.Guard
	opener *appender.Opener
}

func (w *world) newHost() *host {
	h := &host{world: w}
	for _, name := range zoneNames {
		b, err := gcs.Open(w.t.Context(), gcs.Options{Bucket: name, MaxWriters: 50, ClientOptions: w.server.ClientOptions()})
		require.NoError(w.t, err)
		h.links = append(h.links, &link{Bucket: b})
	}
	h.zones = h.newQuorum()
	w.t.Cleanup(func() { require.NoError(w.t, h.zones.Close()) })
	h.guard = fence.NewGuard(fence.Broker{Zones: h.zones, Cluster: cluster, ID: 1}, time.Now)
	w.incarnations++
	h.opener = &appender.Opener{
		Bucket: h.zones, Create: h.guard.Create, Logger: slog.New(slog.DiscardHandler),
		Identity: frame.Identity{ClusterID: cluster, BrokerID: 1, Incarnation: w.incarnations},
	}
	return h
}

// newQuorum returns a client that outwaits the delays of the links.
func (h *host) newQuorum() *quorum.Bucket {
	var zones []backends.Zone
	for i, l := range h.links {
		zones = append(zones, backends.Zone{Name: zoneNames[i], Bucket: l})
	}
	b, err := quorum.New(zones, quorum.Options{ZoneTimeout: time.Minute})
	require.NoError(h.t, err)
	return b
}

// object is an open object of a daemon.
type object struct {
	appender.Object
	host   *host
	length int64
}

func (h *host) open() *object {
	opened, err := h.opener.Open(h.t.Context())
	require.NoError(h.t, err)
	h.t.Cleanup(func() { _ = opened.Writer.Close(context.Background()) })
	return &object{Object: opened, host: h}
}

// upload appends a frame of a broker epoch. It returns nil if the daemon acknowledges the frame.
func (o *object) upload(epoch int64) error {
	h := o.host
	if err := backendtest.Append(h.t.Context(), o.Writer, "x"); err != nil {
		return err
	}
	stored := position{o.ID.Name(cluster), o.length}
	extent := frame.Extent{Object: o.ID, Position: o.length}
	o.length++
	if err := h.guard.Confirm(h.t.Context(), []*framev1.Entry{{BrokerEpoch: epoch}}, extent); err != nil {
		return err
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acknowledged = append(h.acknowledged, stored)
	return nil
}

func (h *host) fence(epoch int64) error { return h.guard.Fence(h.t.Context(), epoch, owner, h.zones) }

// restore fences the old broker, and returns the frames that it then finds.
func (h *host) restore() map[position]bool {
	require.NoError(h.t, h.fence(newEpoch))
	found, err := h.read(h.zones)
	require.NoError(h.t, err)
	return found
}

// read returns the broker's frames.
func (h *host) read(store backends.Bucket) (map[position]bool, error) {
	names, err := backendtest.Names(h.t.Context(), store, frame.Dir(cluster, 1))
	if err != nil {
		return nil, err
	}
	found := map[position]bool{}
	for _, name := range names {
		for p := (position{object: name}); ; p.offset++ {
			err := store.ReadAt(h.t.Context(), name, make([]byte, 1), p.offset)
			if errors.Is(err, backends.ErrRange) {
				break
			}
			if err != nil {
				return nil, err
			}
			found[p] = true
		}
	}
	return found, nil
}

// lost returns the acknowledged frames that a restore has not found.
func (w *world) lost(found map[position]bool) (lost []position) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, p := range w.acknowledged {
		if !found[p] {
			lost = append(lost, p)
		}
	}
	return lost
}

// runWithControl runs a history twice. It must lose no frame while its condition holds, and must lose one without it.
func runWithControl(t *testing.T, o gcstest.Options, history func(t *testing.T, w *world, holds bool) (lost []position)) {
	t.Run("protocol", func(t *testing.T) {
		runWorld(t, o, func(t *testing.T, w *world) { require.Empty(t, history(t, w, true)) })
	})
	t.Run("control", func(t *testing.T) {
		runWorld(t, o, func(t *testing.T, w *world) { require.Len(t, history(t, w, false), 1) })
	})
}

// afterSeal calls a function after each Seal.
type afterSeal struct {
	backends.Bucket
	call func()
}

func (b afterSeal) Seal(ctx context.Context, dir string) error {
	defer b.call()
	return b.Bucket.Seal(ctx, dir)
}

// Condition 1. The daemon opens an object just after the seal, so only the notice can stop its frames.
func TestSealFollowsMarker(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		old, restorer := w.newHost(), w.newHost()
		require.NoError(t, old.open().upload(oldEpoch))
		var late *object
		store := afterSeal{restorer.zones, func() { late = old.open() }}
		require.NoError(t, restorer.guard.Fence(t.Context(), newEpoch, owner, store))
		require.ErrorIs(t, late.upload(oldEpoch), fence.ErrFenced)
	})
}

// Condition 2. The old writer has no handle, and its stream ends with an error after which the SDK reconnects. The control
// only takes the objects over.
func TestSealFinalizes(t *testing.T) {
	options := gcstest.Options{FencedCode: codes.Unavailable, NoWriteHandles: true}
	runWithControl(t, options, func(t *testing.T, w *world, holds bool) []position {
		old, restorer := w.newHost(), w.newHost()
		if !holds {
			for i, l := range restorer.links {
				l.seal = func(ctx context.Context, dir string) error { return w.takeOver(ctx, zoneNames[i], dir) }
			}
		}
		o := old.open()
		require.NoError(t, o.upload(oldEpoch))
		found := restorer.restore()
		_ = o.upload(oldEpoch)
		return w.lost(found)
	})
}

// takeOver becomes the writer of the objects below dir, and leaves them open.
func (w *world) takeOver(ctx context.Context, bucket, dir string) error {
	client, err := storage.NewGRPCClient(ctx, append(w.server.ClientOptions(), storage.WithDisabledClientMetrics())...)
	if err != nil {
		return err
	}
	defer client.Close()
	objects := client.Bucket(bucket).Objects(ctx, &storage.Query{Prefix: dir})
	for {
		attrs, err := objects.Next()
		if errors.Is(err, iterator.Done) {
			return nil
		}
		if err != nil {
			return err
		}
		writer, _, err := client.Bucket(bucket).Object(attrs.Name).Generation(attrs.Generation).NewWriterFromAppendableObject(ctx, nil)
		if err != nil {
			return err
		}
		if err := writer.Close(); err != nil {
			return err
		}
	}
}

// claimsSeals states that a quorum can seal, although the quorum itself has not noticed that.
type claimsSeals struct{ *quorum.Bucket }

func (claimsSeals) Caps() backends.Caps { return backends.Caps{Seals: true} }

// Condition 3. Zone c creates the object after the restore, which cannot reach zone a. In the control, zone c still counts.
func TestLateBucketDoesNotCount(t *testing.T) {
	runWithControl(t, gcstest.Options{}, func(_ *testing.T, w *world, holds bool) []position {
		old, restorer := w.newHost(), w.newHost()
		if !holds {
			old.links[zoneC].hidesSeals.Store(true)
			old.guard.Zones = claimsSeals{old.zones}
		}
		old.links[zoneC].createDelay = 30 * time.Second
		restorer.links[zoneA].isDown.Store(true)
		o := old.open()
		found := restorer.restore()
		time.Sleep(30 * time.Second)
		_ = o.upload(oldEpoch)
		return w.lost(found)
	})
}

// Condition 4. A frame reaches zone b before the seal, and the unsealed zone a after the restore. Meanwhile the restore
// regains zone a and loses zone b. The control reads through a client that does not know which buckets are sealed.
func TestRestoreReadsOnlySealedBuckets(t *testing.T) {
	runWithControl(t, gcstest.Options{}, func(t *testing.T, w *world, holds bool) []position {
		old, restorer := w.newHost(), w.newHost()
		old.links[zoneA].appendDelay = 30 * time.Second
		old.links[zoneC].appendDelay = 30 * time.Second
		o := old.open()
		uploaded := make(chan error)
		go func() { uploaded <- o.upload(oldEpoch) }()
		time.Sleep(time.Second)

		restorer.links[zoneA].isDown.Store(true)
		require.NoError(t, restorer.fence(newEpoch))
		restorer.links[zoneA].isDown.Store(false)
		restorer.links[zoneB].isDown.Store(true)
		store := restorer.zones
		if !holds {
			store = restorer.newQuorum()
		}
		found, err := restorer.read(store)
		if holds {
			require.ErrorContains(t, err, "could not be sealed")
			restorer.links[zoneB].isDown.Store(false)
			found, err = restorer.read(store)
		}
		require.NoError(t, err)
		require.NoError(t, <-uploaded)
		return w.lost(found)
	})
}

// Zone c cannot seal, or opens only while the object is being created. A frame then needs its own check, which the marker
// alone makes fail.
func TestObjectThatCannotBeSealed(t *testing.T) {
	for _, opensLate := range []bool{false, true} {
		runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
			old, restorer := w.newHost(), w.newHost()
			old.links[zoneC].hidesSeals.Store(true)
			time.AfterFunc(time.Millisecond, func() { old.links[zoneC].hidesSeals.Store(!opensLate) })
			o := old.open()
			for _, l := range restorer.links {
				l.hidesSeals.Store(true)
			}
			require.NoError(t, restorer.fence(newEpoch))
			require.Zero(t, w.server.Count(gcstest.Finalize))
			require.ErrorIs(t, o.upload(oldEpoch), fence.ErrFenced)
		})
	}
}

// The restore's configuration has replaced zone c with a bucket of another type, which the old daemon does not know.
func TestRestoreSealsMixedBuckets(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		old, restorer := w.newHost(), w.newHost()
		restorer.links[zoneC].hidesSeals.Store(true)
		restorer.links[zoneC].seal = func(context.Context, string) error { return nil }
		o := old.open()
		restorer.restore()
		require.Error(t, o.upload(oldEpoch))
	})
}

func TestFailedCheckOfNewObject(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		old, restorer := w.newHost(), w.newHost()
		require.NoError(t, old.open().upload(oldEpoch))
		restorer.restore()
		denied := gcstest.Fault{Code: codes.PermissionDenied}
		w.server.Inject(gcstest.Read, denied, denied, denied)
		require.ErrorIs(t, old.open().upload(oldEpoch), fence.ErrFenced)
	})
}

// However far apart two objects are, the restore seals the older one, or the daemon checks its frames.
func TestSealHorizon(t *testing.T) {
	for gap := 3 * time.Minute; gap <= 6*time.Minute; gap += 25 * time.Second {
		runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
			old, restorer := w.newHost(), w.newHost()
			time.Sleep(50 * time.Second)
			o := old.open()
			time.Sleep(gap)
			old.open()
			found := restorer.restore()
			require.Error(t, o.upload(oldEpoch), "a gap of %v", gap)
			require.Empty(t, w.lost(found))
		})
	}
}

// The check of the newer object fails, so only its age shows that a restore would not seal the older one.
func TestSealHorizonAfterAFailedCheck(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		old, restorer := w.newHost(), w.newHost()
		o := old.open()
		time.Sleep(6 * time.Minute)
		denied := gcstest.Fault{Code: codes.PermissionDenied}
		w.server.Inject(gcstest.Read, denied, denied, denied)
		old.open()
		time.Sleep(time.Second)
		restorer.restore()
		require.Error(t, o.upload(oldEpoch))
	})
}

// The daemon has restarted, or a second daemon has started on the new host. The objects of the first one are still open.
func TestSealCoversEveryIncarnation(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		first, second, restorer := w.newHost(), w.newHost(), w.newHost()
		o := first.open()
		future := frame.WindowDir(cluster, 1, second.opener.Identity.Incarnation, time.Now().Add(time.Hour))
		backendtest.Put(t, second.zones, future+"/object", "of a host whose clock is ahead")
		restorer.restore()
		require.Error(t, o.upload(oldEpoch))
		require.ErrorIs(t, w.newHost().open().upload(oldEpoch), fence.ErrFenced, "a restarted daemon")
	})
}

func TestInterruptedAndSecondRestore(t *testing.T) {
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		daemon, interrupted := w.newHost(), w.newHost()
		o := daemon.open()
		for _, l := range interrupted.links[zoneB:] {
			l.seal = func(context.Context, string) error { return errUnreachable }
		}
		require.Error(t, interrupted.fence(newEpoch))
		require.NoError(t, o.upload(oldEpoch), "two buckets are not sealed")
		found := w.newHost().restore()
		require.Error(t, o.upload(oldEpoch))
		require.Empty(t, w.lost(found))

		// The daemon now serves the restored broker, which is restored again.
		o = daemon.open()
		require.NoError(t, o.upload(newEpoch))
		require.ErrorIs(t, o.upload(oldEpoch), fence.ErrFenced)
		second := w.newHost()
		require.NoError(t, second.fence(newEpoch+1))
		require.Error(t, o.upload(newEpoch))
		require.ErrorIs(t, daemon.open().upload(newEpoch), fence.ErrFenced)
	})
}

// While the old daemon is frozen, another daemon archives and deletes its open object. Repair may then copy the object back
// under its name. The restore need not find either, because the old writer cannot append to them.
func TestDeletedObjectStaysClosed(t *testing.T) {
	runWorld(t, gcstest.Options{NoWriteHandles: true}, func(t *testing.T, w *world) {
		old, other := w.newHost(), w.newHost()
		o := old.open()
		require.NoError(t, o.upload(oldEpoch))
		w.server.BreakStreams(codes.Unavailable)
		name := o.ID.Name(cluster)
		_, err := other.zones.Delete(t.Context(), []string{name})
		require.NoError(t, err)
		other.restore()
		backendtest.Put(t, other.zones, name, "x")
		require.Error(t, o.upload(oldEpoch))
	})
}

// Two writers open objects and append during a restore, which lacks a random bucket, if any.
func TestRestoreRacesWithUploads(t *testing.T) {
	acks := 0
	for seed := range uint64(sim.Size(10, 100)) {
		runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
			random := rand.New(rand.NewPCG(seed, 0))
			upTo := func(ms int) time.Duration { return time.Duration(random.IntN(ms)) * time.Millisecond }
			old, restorer := w.newHost(), w.newHost()
			unreachable := random.IntN(len(zoneNames) + 1)
			for i := range zoneNames {
				old.links[i].createDelay = upTo(500)
				old.links[i].appendDelay = upTo(100)
				restorer.links[i].isDown.Store(i == unreachable)
			}
			var writers sync.WaitGroup
			for range 2 {
				frames := 1 + random.IntN(20)
				writers.Go(func() { old.uploadUntilFenced(frames) })
			}
			time.Sleep(upTo(1500))
			found := restorer.restore()
			writers.Wait()
			require.Empty(t, w.lost(found), "seed %d", seed)
			acks += len(w.acknowledged)
		})
	}
	require.Positive(t, acks)
	t.Logf("%d acknowledged frames were restored", acks)
}

// uploadUntilFenced fills objects with a number of frames each.
func (h *host) uploadUntilFenced(frames int) {
	var err error
	for !errors.Is(err, fence.ErrFenced) {
		o := h.open()
		err = o.upload(oldEpoch)
		for i := 1; i < frames && err == nil; i++ {
			err = o.upload(oldEpoch)
		}
	}
}

// weekOfWindows lists a window for every minute of the last week.
type weekOfWindows struct{ backends.Bucket }

func (weekOfWindows) Dirs(_ context.Context, dir string) (dirs []string, _ error) {
	if dir == frame.Dir(cluster, 1) {
		return []string{frame.IncarnationDir(cluster, 1, 1)}, nil
	}
	for age := 7 * 24 * time.Hour; age >= 0; age -= time.Minute {
		dirs = append(dirs, frame.WindowDir(cluster, 1, 1, time.Now().Add(-age)))
	}
	return dirs, nil
}

// A broker at its full rate of 40 writes per second fills about 80 objects per window.
func TestSealOfOneWeek(t *testing.T) {
	const objectsPerWindow, filledWindows, recentWindows = 80, 6, 5
	runWorld(t, gcstest.Options{}, func(t *testing.T, w *world) {
		h := w.newHost()
		for age := range time.Duration(filledWindows) {
			window := frame.WindowDir(cluster, 1, 1, time.Now().Add(-age*time.Minute))
			var writes sync.WaitGroup
			for i := range objectsPerWindow {
				writes.Go(func() { _ = backends.Write(t.Context(), h.zones, fmt.Sprint(window, "/", i), []byte("x")) })
			}
			writes.Wait()
		}
		time.Sleep(time.Second)
		start := time.Now()
		require.NoError(t, h.guard.Fence(t.Context(), newEpoch, owner, weekOfWindows{h.zones}))
		require.Equal(t, recentWindows*objectsPerWindow*len(zoneNames), w.server.Count(gcstest.Finalize))
		require.Less(t, time.Since(start), 2*time.Second)
		t.Logf("the fence took %v", time.Since(start))
	})
}
