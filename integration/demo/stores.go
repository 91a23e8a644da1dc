package main

import (
	"context"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends/gcs/gcstest"
	"github.com/walbridge/walbridge/backends/s3/s3test"
	"github.com/walbridge/walbridge/integration/harness/azurite"
	"github.com/walbridge/walbridge/integration/harness/testbed"
	"github.com/walbridge/walbridge/integration/harness/versitygw"
)

// zones are the names of the testbed's zones.
var zones = []string{"zone-a", "zone-b", "zone-c"}

// store is what has the zones' buckets.
type store struct {
	name string
	// urls are the buckets' by zone, and env is what the daemons need to use them; nothing if they are the testbed's own.
	urls map[string]string
	env  []string
	// relay are further keys of the daemons' relay section.
	relay map[string]string
	// lose takes a zone's bucket away, and heal brings it back with what it had.
	lose, heal func(*testbed.Zone) error
	close      func()
}

// stores start what has the buckets, by the name that -zones knows. The Makefile finds the names here. What is left in dir
// is for people to look at.
var stores = map[string]func(ctx context.Context, dir string) (*store, error){
	"azure":   startAzure,
	"express": startExpress,
	"gcs":     startGCS,
	"s3":      startS3,
}

// startExpress leaves the buckets to the testbed.
func startExpress(context.Context, string) (*store, error) {
	return &store{
		name: "a fake of S3 Express One Zone, as fast as the service",
		lose: func(z *testbed.Zone) error {
			z.Bucket.Inject(s3test.Fault{Kind: s3test.Hang, Times: -1})
			return nil
		},
		heal: func(z *testbed.Zone) error {
			z.Bucket.Heal()
			return nil
		},
		close: func() {},
	}, nil
}

// startS3 starts a real server of S3 whose buckets are directories.
func startS3(ctx context.Context, dir string) (*store, error) {
	server, err := versitygw.Start(ctx, dir, zones...)
	if err != nil {
		return nil, err
	}
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = fmt.Sprintf("s3://%s?endpoint=%s", zone, url.QueryEscape(server.URL()))
	}
	lost := func(z *testbed.Zone) string { return server.BucketDir(z.Name) + ".lost" }
	return &store{
		name: "versitygw " + versitygw.Version + ", a server of S3", urls: urls, env: versitygw.Environment(),
		lose:  func(z *testbed.Zone) error { return os.Rename(server.BucketDir(z.Name), lost(z)) },
		heal:  func(z *testbed.Zone) error { return os.Rename(lost(z), server.BucketDir(z.Name)) },
		close: server.Close,
	}, nil
}

// startGCS starts a fake of Cloud Storage with zonal buckets.
func startGCS(context.Context, string) (*store, error) {
	server, err := gcstest.Start(gcstest.Options{Zonal: zones, Latency: gcstest.Latency{
		Create: 40 * time.Millisecond, Append: time.Millisecond, Close: 5 * time.Millisecond, Read: time.Millisecond,
	}})
	if err != nil {
		return nil, err
	}
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = "gs://" + zone
	}
	return &store{
		name: "a fake of GCS Rapid, as fast as the service", urls: urls,
		env:   []string{"STORAGE_EMULATOR_HOST_GRPC=" + server.Address()},
		lose:  func(z *testbed.Zone) error { server.Lose(z.Name); return nil },
		heal:  func(z *testbed.Zone) error { server.Restore(z.Name); return nil },
		close: server.Stop,
	}, nil
}

// startAzure starts Microsoft's emulator of Azure Storage.
func startAzure(ctx context.Context, dir string) (*store, error) {
	account := func(zone string) string { return strings.ReplaceAll(zone, "-", "") }
	var accounts []string
	for _, zone := range zones {
		accounts = append(accounts, account(zone))
	}
	server, err := azurite.Start(ctx, dir, accounts...)
	if err != nil {
		return nil, err
	}
	urls := map[string]string{}
	for _, zone := range zones {
		urls[zone] = server.Zone(account(zone), "")
	}
	return &store{
		name: "Azurite " + azurite.Version + ", an emulator of Azure Storage", urls: urls, env: azurite.Environment(),
		// It is slower than the service: fewer requests, and more time for each.
		relay: map[string]string{"requests_per_second": "20", "linger": "100ms", "store_timeout": "1s"},
		lose:  func(z *testbed.Zone) error { server.Lose(account(z.Name)); return nil },
		heal:  func(z *testbed.Zone) error { server.Heal(account(z.Name)); return nil },
		close: server.Close,
	}, nil
}
