package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/latency"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

// zones are the names of the testbed's zones.
var zones = []string{"zone-a", "zone-b", "zone-c"}

// store is an object store with one bucket per zone.
type store struct {
	name string
	// assumption describes the simulated latency, if any.
	assumption string
	// urls maps zones to bucket URLs, and env holds the daemons' credentials. Both are nil for the testbed's buckets.
	urls map[string]string
	env  []string
	// dir is set if the buckets are its subdirectories.
	dir string
	// relay overrides keys in the daemons' relay section.
	relay map[string]string
	// lose makes a zone's bucket unavailable.
	lose  func(*testbed.Zone) error
	close func()
}

// storeStarter starts a store, with its files in dir.
type storeStarter func(ctx context.Context, dir string) (*store, error)

// stores has the store for each value of -zones.
var stores = map[string]storeStarter{
	"express": startExpress,
	"gcs":     startGCS,
	"s3":      startS3,
}

func describeLatency(write, read latency.Model) string {
	return fmt.Sprintf("bucket writes take %v (p99 %v) and reads %v (p99 %v), plus %v per MB",
		write.Base, write.P99, read.Base, read.P99, write.PerMB)
}

// startExpress uses the testbed's built-in buckets.
func startExpress(context.Context, string) (*store, error) {
	return &store{
		name: "simulated S3 Express One Zone", assumption: describeLatency(latency.Express.Put, latency.Express.Get),
		lose: func(z *testbed.Zone) error {
			z.Bucket.Inject(s3test.Fault{Kind: s3test.Hang, Times: -1})
			return nil
		},
		close: func() {},
	}, nil
}

// useDirectories uses the daemon's file backend, whose objects the user can see.
func useDirectories(_ context.Context, dir string) (*store, error) {
	return &store{name: "directories", dir: filepath.Join(dir, "buckets"), close: func() {}}, nil
}

// startS3 starts versitygw, an S3 server backed by directories.
func startS3(ctx context.Context, dir string) (*store, error) {
	server, err := versitygw.Start(ctx, filepath.Join(dir, "buckets"), zones...)
	if err != nil {
		return nil, err
	}
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = fmt.Sprintf("s3://%s?endpoint=%s", zone, url.QueryEscape(server.URL()))
	}
	return &store{
		name: "versitygw " + versitygw.Version + " (S3 server)", urls: urls, env: versitygw.Environment(),
		lose: func(z *testbed.Zone) error {
			return os.Rename(server.BucketDir(z.Name), server.BucketDir(z.Name)+".lost")
		},
		close: server.Close,
	}, nil
}

// startGCS starts a fake Cloud Storage server with zonal buckets.
func startGCS(context.Context, string) (*store, error) {
	// A read handle saves 7 ms in https://github.com/GoogleCloudPlatform/gcsfuse/pull/4086.
	const open = 7 * time.Millisecond
	server, err := gcstest.Start(gcstest.Options{Zonal: zones, Latency: gcstest.Latency{
		Create: 40 * time.Millisecond, Close: 5 * time.Millisecond, Open: open, Append: latency.Rapid.Put, Read: latency.Rapid.Get,
	}})
	if err != nil {
		return nil, err
	}
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = "gs://" + zone + "?mode=zonal"
	}
	return &store{
		name: "simulated GCS Rapid", urls: urls, env: []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()},
		assumption: fmt.Sprintf("%s; opening an object takes %v", describeLatency(latency.Rapid.Put, latency.Rapid.Get), open),
		lose:       func(z *testbed.Zone) error { server.Lose(z.Name); return nil },
		close:      server.Stop,
		relay:      map[string]string{"latency_target": "100ms"}, // A read may have to open its object first.
	}, nil
}
