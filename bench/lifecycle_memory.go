package main

import (
	"encoding/xml"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/server/frame"
)

const listedWindows, listedObjects, namesPerPage = 100, 1_000_000, 1000

// gcMemory measures the RSS growth while GC deletes a million objects.
func gcMemory(t *trial) []Row {
	b := openS3(t, startChild(t, "listing-server", "").address, "bench", s3test.AccessKey, s3test.SecretKey)
	t.cleanup(b.Close)
	before, done := residentMiB(t), make(chan error, 1)
	go func() { done <- runGC(t.ctx, b, listedObjects) }()
	for peak := before; ; peak = max(peak, residentMiB(t)) {
		select {
		case err := <-done:
			require.NoError(t, err)
			return []Row{atMost("lifecycle.sweep_memory", "MiB", peak-before, 64)}
		case <-time.After(10 * time.Millisecond):
		}
	}
}

// residentMiB returns this process's current RSS.
func residentMiB(t *trial) float64 {
	b, err := os.ReadFile("/proc/self/statm")
	require.NoError(t, err)
	var size, resident int64
	_, err = fmt.Sscan(string(b), &size, &resident)
	require.NoError(t, err)
	return float64(resident) * float64(os.Getpagesize()) / (1 << 20)
}

func serveListings(t *trial, _ string) (url string) {
	server := httptest.NewServer(listingServer{newOldIncarnation()})
	t.stopWith(server.Close)
	return server.URL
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
