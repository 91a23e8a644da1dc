// Store runs the daemon's fencing, retention pins and export for the cluster simulator, on buckets in memory.
// The simulator decides when each step happens and whether it fails. This program only executes the steps, one at a time,
// and its responses depend on nothing but the requests.
//
// With the flag -seals, the buckets can seal, and each daemon keeps a pool of open objects.
//
// A request is a line on standard input, and its response is a line on standard output:
//
//	OPERATION BROKER INCARNATION BUCKETS UNIX_MILLISECONDS ARGUMENT...
//	STATUS RESULT...
//
// BUCKETS is a bit mask of the buckets that the step reaches. Arguments and results are in base64. STATUS is OK,
// NOT_FOUND, FENCED, or BUG for an error that no simulated fault can cause. The result of a failure is its message.
package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"log"
	"math"
	"os"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/server/backup/fence"
	"github.com/walbridge/walbridge/server/format/frame"
)

// cluster is the directory of all objects.
const cluster = "simulated"

type request struct {
	operation string
	daemon    frame.Identity
	reachable bucketSet
	unixMilli uint64
	arguments [][]byte
}

func main() {
	seals := flag.Bool("seals", false, "model buckets that can seal")
	flag.Parse()
	shared := newBuckets(*seals)
	daemons := map[frame.Identity]*daemon{}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, math.MaxInt)
	for lines.Scan() {
		r, err := parseRequest(lines.Text())
		if err != nil {
			log.Fatalf("invalid request %.80q: %v", lines.Text(), err)
		}
		if daemons[r.daemon] == nil {
			daemons[r.daemon] = newDaemon(r.daemon, shared)
		}
		shared.reachable = r.reachable
		results, err := daemons[r.daemon].execute(context.Background(), r)
		fmt.Println(formatResponse(results, err))
	}
	if err := lines.Err(); err != nil {
		log.Fatal(err)
	}
}

func parseRequest(line string) (request, error) {
	r := request{daemon: frame.Identity{ClusterID: cluster}}
	parsed, err := fmt.Sscan(line, &r.operation, &r.daemon.BrokerID, &r.daemon.Incarnation, &r.reachable, &r.unixMilli)
	if err != nil {
		return request{}, err
	}
	for _, field := range strings.Split(line, " ")[parsed:] {
		argument, err := base64.StdEncoding.DecodeString(field)
		if err != nil {
			return request{}, err
		}
		r.arguments = append(r.arguments, argument)
	}
	return r, nil
}

func formatResponse(results [][]byte, err error) string {
	if err != nil {
		results = [][]byte{[]byte(err.Error())}
	}
	fields := []string{statusOf(err)}
	for _, result := range results {
		fields = append(fields, base64.StdEncoding.EncodeToString(result))
	}
	return strings.Join(fields, " ")
}

func statusOf(err error) string {
	switch {
	case err == nil:
		return "OK"
	case errors.Is(err, backends.ErrNotFound):
		return "NOT_FOUND"
	case errors.Is(err, fence.ErrFenced):
		return "FENCED"
	default:
		return "BUG"
	}
}
