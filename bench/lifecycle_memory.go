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

// listingServerArg runs this program as a fake S3 server. It is a separate process so that its memory is not measured.
const listingServerArg = "listing-server"

const listedWindows, listedObjects, namesPerPage = 100, 1_000_000, 1000

// gcMemory measures the RSS growth while GC deletes a million objects.
func gcMemory(ctx context.Context) (rows []Row, err error) {
	if err := setAWSCredentials(s3test.AccessKey, s3test.SecretKey); err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	server, err := startChild(ctx, self, listingServerArg)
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
	peak := before
	watched := make(chan struct{})
	watching, stop := context.WithCancel(ctx)
	go func() {
		defer close(watched)
		for tick := time.Tick(10 * time.Millisecond); watching.Err() == nil; <-tick {
			if now, residentErr := residentMiB(); residentErr == nil {
				peak = max(peak, now)
			}
		}
	}()
	deleted, err := runGC(ctx, b)
	stop()
	<-watched
	if err == nil && deleted != listedObjects {
		err = fmt.Errorf("deleted %d objects, want %d", deleted, listedObjects)
	}
	return []Row{atMost("lifecycle.sweep_memory", "MiB", peak-before, 64)}, err
}

// residentMiB returns this process's current RSS.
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

// listingServerMain serves until stdin is closed.
func listingServerMain() error {
	server := httptest.NewServer(listingServer{newOldIncarnation()})
	defer server.Close()
	fmt.Println(server.URL)
	_, err := io.Copy(io.Discard, os.Stdin)
	return err
}

// listingServer serves S3 listings of a million generated names. It acknowledges deletions without applying them.
type listingServer struct{ oldIncarnation }

type listResult struct {
	XMLName               xml.Name `xml:"ListBucketResult"`
	IsTruncated           bool
	NextContinuationToken string `xml:",omitempty"`
	Contents              []objectEntry
	CommonPrefixes        []prefixEntry
}

type (
	objectEntry struct {
		Key  string
		Size int
	}
	prefixEntry   struct{ Prefix string }
	deleteRequest struct {
		XMLName xml.Name `xml:"Delete"`
		Object  []struct{ Key string }
	}
	deleteResult struct {
		XMLName xml.Name `xml:"DeleteResult"`
		Deleted []objectEntry
	}
)

func (m listingServer) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	query := r.URL.Query()
	switch {
	case r.Method == http.MethodPost:
		var in deleteRequest
		if err := xml.NewDecoder(r.Body).Decode(&in); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		out := deleteResult{Deleted: make([]objectEntry, len(in.Object))}
		for i, o := range in.Object {
			out.Deleted[i].Key = o.Key
		}
		_ = xml.NewEncoder(w).Encode(out)
	case query.Has("list-type"):
		dir := strings.TrimSuffix(query.Get("prefix"), "/")
		_ = xml.NewEncoder(w).Encode(m.list(dir, query.Has("delimiter"), query.Get("continuation-token")))
	default:
		http.ServeContent(w, r, "", time.Time{}, strings.NewReader(replicatedClaim))
	}
}

func (m listingServer) list(dir string, dirs bool, token string) (l listResult) {
	broker := frame.Dir(clusterID, 1)
	switch {
	case dir == path.Dir(m.claim()):
		l.Contents = []objectEntry{{m.claim(), len(replicatedClaim)}}
	case dirs && dir == broker:
		l.CommonPrefixes = []prefixEntry{{frame.IncarnationDir(clusterID, 1, m.incarnation()) + "/"}}
	case dirs:
		for i := range listedWindows {
			l.CommonPrefixes = append(l.CommonPrefixes, prefixEntry{path.Dir(m.object(i, 0)) + "/"})
		}
		l.CommonPrefixes = append(l.CommonPrefixes, prefixEntry{path.Dir(m.last()) + "/"})
	default:
		minute, _ := frame.ParseWindowDir(dir)
		from, _ := strconv.Atoi(token)
		for i := range namesPerPage {
			l.Contents = append(l.Contents, objectEntry{m.object(int(minute.Sub(m.start)/time.Minute), from+i), 0})
		}
		if next := from + namesPerPage; next < listedObjects/listedWindows {
			l.IsTruncated, l.NextContinuationToken = true, strconv.Itoa(next)
		}
	}
	return l
}
