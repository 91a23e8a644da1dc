package main

import (
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends/s3"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/server/frame"
)

// namesArg makes this program an S3 server that has a million names. It is a process of its own, so that its memory does not
// count.
const namesArg = "names"

const manyMinutes, manyNames, namesPerPage = 100, 1_000_000, 1000

// sweepMemory measures by how much this process grows while it sweeps a million names.
func sweepMemory(ctx context.Context) (rows []Row, err error) {
	if err := s3Identity(s3test.AccessKey, s3test.SecretKey); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	server, err := startChild(ctx, self, namesArg, "")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, server.stop()) }()
	b, err := s3.Open(ctx, s3.Options{Bucket: "bench", Endpoint: server.ready, Region: s3test.Region})
	if err != nil {
		return nil, err
	}
	defer b.Close()
	before, err := residentMiB()
	if err != nil {
		return nil, err
	}
	most := before
	watched := make(chan struct{})
	watching, stop := context.WithCancel(ctx)
	go func() {
		defer close(watched)
		for tick := time.Tick(10 * time.Millisecond); watching.Err() == nil; <-tick {
			if now, err := residentMiB(); err == nil {
				most = max(most, now)
			}
		}
	}()
	deleted, err := sweepOnce(ctx, b)
	stop()
	<-watched
	if err == nil && deleted != manyNames {
		err = fmt.Errorf("swept %d names, want %d", deleted, manyNames)
	}
	return []Row{measure("lifecycle.sweep_memory", "MiB", most-before, 64)}, err
}

// residentMiB returns the memory that this process has.
func residentMiB() (float64, error) {
	b, err := os.ReadFile("/proc/self/statm")
	if err != nil {
		return 0, err
	}
	var size, resident int64
	if _, err := fmt.Sscan(string(b), &size, &resident); err != nil {
		return 0, err
	}
	return float64(resident) * float64(os.Getpagesize()) / (1 << 20), nil
}

// namesMain serves until its input ends.
func namesMain() error {
	server := httptest.NewServer(manyObjects{newPast()})
	defer server.Close()
	fmt.Println(server.URL)
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// manyObjects answers as S3 does for a bucket with a million names, which it makes up. What is deleted is not gone.
type manyObjects struct{ past }

type listed struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	IsTruncated           bool
	NextContinuationToken string `xml:",omitempty"`
	Contents              []key
	CommonPrefixes        []prefix
}

type (
	key struct {
		Key  string
		Size int
	}
	prefix struct{ Prefix string }
	keys   struct {
		XMLName xml.Name `xml:"Delete"`
		Object  []struct{ Key string }
	}
	deleted struct {
		XMLName xml.Name `xml:"DeleteResult"`
		Deleted []key
	}
)

func (m manyObjects) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch {
	case r.Method == http.MethodPost:
		var in keys
		if err := xml.NewDecoder(r.Body).Decode(&in); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		out := deleted{Deleted: make([]key, len(in.Object))}
		for i, o := range in.Object {
			out.Deleted[i].Key = o.Key
		}
		_ = xml.NewEncoder(w).Encode(out)
	case query.Has("list-type"):
		dir := strings.TrimSuffix(query.Get("prefix"), "/")
		_ = xml.NewEncoder(w).Encode(m.list(dir, query.Has("delimiter"), query.Get("continuation-token")))
	default:
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(claimOfPast))
	}
}

func (m manyObjects) list(dir string, dirs bool, token string) (l listed) {
	broker := frame.Dir(sweptCluster, 1)
	switch {
	case dir == path.Dir(m.claim()):
		l.Contents = []key{{m.claim(), len(claimOfPast)}}
	case dirs && dir == broker:
		l.CommonPrefixes = []prefix{{frame.IncarnationDir(sweptCluster, 1, m.incarnation()) + "/"}}
	case dirs:
		for i := range manyMinutes {
			l.CommonPrefixes = append(l.CommonPrefixes, prefix{path.Dir(m.object(i, 0)) + "/"})
		}
		l.CommonPrefixes = append(l.CommonPrefixes, prefix{path.Dir(m.last()) + "/"})
	default:
		minute, _ := frame.ParseWindowDir(dir)
		from, _ := strconv.Atoi(token)
		for i := range namesPerPage {
			l.Contents = append(l.Contents, key{m.object(int(minute.Sub(m.began)/time.Minute), from+i), 0})
		}
		if next := from + namesPerPage; next < manyNames/manyMinutes {
			l.IsTruncated, l.NextContinuationToken = true, strconv.Itoa(next)
		}
	}
	return l
}
