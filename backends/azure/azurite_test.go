//go:build integration

package azure_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/azure"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/integration/harness/azurite"
)

// errAny stands for any error that wraps none of the sentinel errors of package backends.
var errAny = errors.New("any error")

// opTimeout exceeds the duration of any successful operation, and bounds the wait for a hung one.
const opTimeout = 2 * time.Second

// suite shares one Azurite server among all tests, and gives each test its own directory.
type suite struct {
	*azurite.Server
	dirs atomic.Int32
}

func TestAzurite(t *testing.T) {
	t.Setenv("AZURE_STORAGE_KEY", azurite.Key)
	server, err := azurite.Start(within(t, time.Minute), t.TempDir(), "zonea")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	s := &suite{Server: server}
	t.Run("Conformance", func(t *testing.T) { backendtest.Run(t, s.open) })
	t.Run("Append", s.append)
	t.Run("Throttled", s.throttled)
	t.Run("Create", s.create)
	t.Run("Read", s.read)
	t.Run("Delete", s.delete)
	t.Run("Outage", s.outage)
	t.Run("Open", s.opens)
	t.Run("Account", s.account)
}

func within(t *testing.T, d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	t.Cleanup(cancel)
	return ctx
}

func (s *suite) open(t *testing.T) backends.Bucket {
	t.Helper()
	o, err := azure.ParseURL(s.BucketURL("zonea", fmt.Sprintf("check/%d", s.dirs.Add(1))))
	if err != nil {
		t.Fatal(err)
	}
	b, err := azure.Open(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func put(t *testing.T, b backends.Bucket, name, content string) backends.Writer {
	t.Helper()
	w, err := b.Create(within(t, opTimeout), name)
	if err == nil {
		err = w.Append(within(t, opTimeout), []byte(content), backends.Checksum([]byte(content)))
	}
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func wantContent(t *testing.T, b backends.Bucket, name, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if err := b.ReadAt(within(t, opTimeout), name, got, 0); err != nil || string(got) != want {
		t.Errorf("%s has %.30q, error %v, want %.30q", name, got, err, want)
	}
	if err := b.ReadAt(within(t, opTimeout), name, make([]byte, 1), int64(len(want))); !errors.Is(err, backends.ErrRange) {
		t.Errorf("%s does not end after %d bytes: %v", name, len(want), err)
	}
}

// matches reports whether err is the expected error: nil, a sentinel, or an error without one.
func matches(err, want error) bool {
	if !errors.Is(want, errAny) {
		return errors.Is(err, want)
	}
	for _, sentinel := range []error{
		backends.ErrExists, backends.ErrNotFound, backends.ErrRange, backends.ErrChecksum, backends.ErrThrottled, backends.ErrDenied,
	} {
		if errors.Is(err, sentinel) {
			return false
		}
	}
	return err != nil
}

// A successful Append stores its bytes exactly once. It fails if the stored bytes could belong to another writer.
func (s *suite) append(t *testing.T) {
	for name, tc := range map[string]struct {
		fault  azurite.Fault
		want   error
		stored bool
	}{
		"busy":             {azurite.Busy, nil, true},
		"internal error":   {azurite.Internal, nil, true},
		"reset":            {azurite.Reset, nil, true},
		"hangs":            {azurite.Hang, nil, true},
		"lost response":    {azurite.Lost, errAny, true},
		"dropped response": {azurite.DropResponse, errAny, true},
		"sent twice":       {azurite.Duplicated, errAny, true},
		"wrong bytes":      {azurite.Flipped, backends.ErrChecksum, false},
	} {
		t.Run(name, func(t *testing.T) {
			b := s.open(t)
			defer b.Close()
			first, second := strings.Repeat("first ", 100), strings.Repeat("second", 30_000)
			w := put(t, b, "a", first)
			s.Inject(azurite.Append, tc.fault)
			err := w.Append(within(t, opTimeout), []byte(second), backends.Checksum([]byte(second)))
			if !matches(err, tc.want) {
				t.Errorf("Append: %v, want %v", err, tc.want)
			}
			content := first
			if tc.stored {
				content += second
			}
			if err == nil {
				if err := w.Append(within(t, opTimeout), []byte("third"), backends.Checksum([]byte("third"))); err != nil {
					t.Errorf("the next Append: %v", err)
				}
				content += "third"
			} else if err := w.Append(within(t, opTimeout), nil, 0); !errors.Is(err, backends.ErrClosed) {
				t.Errorf("Append after a failed one: %v, want ErrClosed", err)
			}
			wantContent(t, b, "a", content)
		})
	}
}

func (s *suite) throttled(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	w := put(t, b, "a", "first")
	busy := make([]azurite.Fault, 20)
	for i := range busy {
		busy[i] = azurite.Busy
	}
	s.Inject(azurite.Append, busy...)
	if err := w.Append(within(t, time.Second), []byte("x"), backends.Checksum([]byte("x"))); !errors.Is(err, backends.ErrThrottled) {
		t.Errorf("Append while the service throttles: %v, want ErrThrottled", err)
	}
	s.ClearFaults()
}

// A Create that fails may leave an empty object behind. The next one, under another name, works.
func (s *suite) create(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	for fault, want := range map[azurite.Fault]error{
		azurite.Busy: backends.ErrThrottled, azurite.Internal: errAny, azurite.Lost: errAny, azurite.DropResponse: context.DeadlineExceeded,
		azurite.Duplicated: backends.ErrExists,
	} {
		s.Inject(azurite.Create, fault)
		if _, err := b.Create(within(t, time.Second), fmt.Sprint("a", fault)); !matches(err, want) {
			t.Errorf("Create with fault %d: %v, want %v", fault, err, want)
		}
		put(t, b, fmt.Sprint("b", fault), "x")
	}
}

func (s *suite) read(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	content := strings.Repeat("content", 10_000)
	put(t, b, "a", content)
	for _, fault := range []azurite.Fault{azurite.Busy, azurite.Internal, azurite.Reset, azurite.Hang, azurite.Truncated} {
		s.Inject(azurite.Read, fault)
		wantContent(t, b, "a", content)
		s.Inject(azurite.List, fault)
		n := 0
		for o, err := range b.List(within(t, opTimeout), "") {
			if err != nil || o.Size != int64(len(content)) {
				t.Errorf("List with fault %d: %v, %v", fault, o, err)
			}
			n++
		}
		if n != 1 {
			t.Errorf("List with fault %d returned %d objects, want 1", fault, n)
		}
	}
}

func (s *suite) delete(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	names := make([]string, 40)
	for i := range names {
		names[i] = fmt.Sprint("a", i)
		put(t, b, names[i], "x")
	}
	s.Inject(azurite.Delete, azurite.Busy, azurite.Lost, azurite.Reset, azurite.Duplicated, azurite.Internal)
	deleted, err := b.Delete(within(t, opTimeout), names)
	if err != nil || len(deleted) != len(names) {
		t.Errorf("Delete confirmed %d of %d objects, error %v", len(deleted), len(names), err)
	}
	for o, err := range b.List(within(t, opTimeout), "") {
		t.Errorf("List after Delete returned %v, %v, want no objects", o, err)
	}
}

// Operations time out while the service is unresponsive, and succeed once it recovers.
func (s *suite) outage(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	w := put(t, b, "a", "x")
	s.Blackhole("zonea")
	short := within(t, 500*time.Millisecond)
	_, createErr := b.Create(short, "b")
	_, dirsErr := b.Dirs(short, "")
	_, deleteErr := b.Delete(short, []string{"a"})
	for op, err := range map[string]error{
		"Create": createErr, "Dirs": dirsErr, "Delete": deleteErr, "ReadAt": b.ReadAt(short, "a", make([]byte, 1), 0),
		"Append": w.Append(short, []byte("y"), backends.Checksum([]byte("y"))),
	} {
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("%s: %v, want DeadlineExceeded", op, err)
		}
	}
	s.Heal("zonea")
	wantContent(t, b, "a", "x")
}

func (s *suite) opens(t *testing.T) {
	var log bytes.Buffer
	open := func(zone string) error {
		o, err := azure.ParseURL(zone)
		if err != nil {
			t.Fatal(err)
		}
		o.Logger = slog.New(slog.NewTextHandler(&log, nil))
		b, err := azure.Open(within(t, opTimeout), o)
		if err == nil {
			b.Close()
		}
		return err
	}
	if err := open(s.BucketURL("zonea", "")); err != nil {
		t.Error(err)
	}
	if n := strings.Count(log.String(), "identity="); n != 1 || strings.Contains(log.String(), azurite.Key) {
		t.Errorf("the identity must be logged once, without the key: %q", log.String())
	}
	if err := open(strings.Replace(s.BucketURL("zonea", ""), "/wal/", "/missing/", 1)); !matches(err, errAny) || !strings.Contains(err.Error(), "no such container") {
		t.Errorf("Open of a missing container: %v, want a 'no such container' error", err)
	}
	t.Setenv("AZURE_STORAGE_KEY", "d3Jvbmc=")
	if err := open(s.BucketURL("zonea", "")); !errors.Is(err, backends.ErrDenied) {
		t.Errorf("Open with an invalid key: %v, want ErrDenied", err)
	}
}

func (s *suite) account(t *testing.T) {
	b := s.open(t)
	defer b.Close()
	a, err := b.(*azure.Bucket).Account(within(t, opTimeout))
	if err != nil || a.Premium || a.SKU == "" || a.SoftDeleteRetention != 0 {
		t.Errorf("Account = %+v, %v, want a standard account without soft delete", a, err)
	}
}
