package daemoncases

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/walbridge/walbridge/integration/harness/process"
	"github.com/walbridge/walbridge/integration/hostile"
	walbridgev1 "github.com/walbridge/walbridge/proto/walbridge/v1"
	"github.com/walbridge/walbridge/server/segment/segmenttest"
)

// debugLines: at debug every copy has one line that tells where it lies; at info none has any.
func debugLines(ctx context.Context, r *rig) error {
	const copies = 20
	for level, want := range map[string]int{"debug": copies, "info": 0} {
		if err := os.RemoveAll(r.log()); err != nil {
			return err
		}
		p, err := r.start(ctx, r.configuration("log: {level: "+level+"}\n"))
		if err != nil {
			return err
		}
		conn, err := grpc.NewClient(r.target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			return err
		}
		for range copies {
			if _, err := hostile.HonestCopy(ctx, conn, "cluster", 1, make([]byte, 1000)); err != nil {
				return errors.Join(err, conn.Close())
			}
		}
		if err := errors.Join(conn.Close(), p.Stop(ctx)); err != nil {
			return err
		}
		log, err := os.ReadFile(r.log())
		if err != nil {
			return err
		}
		n := 0
		for line := range strings.Lines(string(log)) {
			if strings.Contains(line, "CopyLogSegmentData") && strings.Contains(line, "object=cluster/1/") {
				n++
			}
		}
		if n != want || level == "info" && strings.Count(string(log), "\n") > 10 {
			return fmt.Errorf("%d lines for %d copies at %s, want %d: %s", n, copies, level, want, log)
		}
	}
	return nil
}

// status is for people and for scripts, and its exit code is for monitors.
func status(ctx context.Context, r *rig) error {
	if _, err := r.start(ctx, r.configuration("")); err != nil {
		return err
	}
	ask := []string{"status", "--target", r.target()}
	if err := r.expect(ctx, 0, ask, "zone a", "healthy", "pool", "lanes", "in flight", "quorum", "2 of 3 zones"); err != nil {
		return err
	}
	code, output := r.walbridge(ctx, append(ask, "--output", "json")...)
	var s struct {
		Healthy bool
		Zones   []struct{ Name, State string }
	}
	if err := json.Unmarshal([]byte(output), &s); err != nil || code != 0 || !s.Healthy || len(s.Zones) != 3 {
		return fmt.Errorf("status --output json: %d, %w: %s", code, err, output)
	}
	return nil
}

// doctor finds a healthy daemon well, and says of a broken zone and of a mistake what to do.
func doctor(ctx context.Context, r *rig) error {
	p, err := r.start(ctx, r.configuration(""))
	if err != nil {
		return err
	}
	look := []string{"doctor", "--config", r.path("w.yaml")}
	if err := r.expect(ctx, 0, look, "answers within", "zone a: works: create", "delete", "clock", "open files"); err != nil {
		return err
	}
	code, output := r.walbridge(ctx, append(look, "--output", "json")...)
	var findings []struct{ Verdict, Check, Detail, Remedy string }
	if err := json.Unmarshal([]byte(output), &findings); err != nil || code != 0 {
		return fmt.Errorf("doctor --output json: %d, %w: %s", code, err, output)
	}
	for _, f := range findings {
		if f.Verdict != "ok" && f.Remedy == "" {
			return fmt.Errorf("%s: %s: says not what to do", f.Check, f.Detail)
		}
	}
	if err := p.Stop(ctx); err != nil {
		return err
	}
	if err := os.RemoveAll(r.path("zone-b")); err != nil {
		return err
	}
	if err := r.expect(ctx, 1, look, "problem  zone b", "problem  daemon: no answer", "-> "); err != nil {
		return err
	}
	if err := r.configure("cluster_id: x\n"); err != nil {
		return err
	}
	return r.expect(ctx, 2, look, "problem  configuration", "w.yaml:1:1", "-> ")
}

// doctorOfBroker: doctor says what is wrong with the broker, from its agent's reports.
func doctorOfBroker(ctx context.Context, r *rig) error {
	if _, err := r.start(ctx, r.configuration("")); err != nil {
		return err
	}
	conn, err := grpc.NewClient(r.target(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return err
	}
	defer conn.Close()
	look := []string{"doctor", "--config", r.path("w.yaml")}
	if err := r.expect(ctx, 0, look, "no agent has reported"); err != nil {
		return err
	}
	report := &walbridgev1.ReportAgentRequest{
		ClusterId: "cluster", BrokerId: 1, Report: &walbridgev1.AgentReport{LogDirs: []string{r.dir, r.path("hidden")}},
	}
	if err := segmenttest.LogDir(r.dir, "cluster", 1); err != nil {
		return err
	}
	client := walbridgev1.NewWalServiceClient(conn)
	if _, err := client.ReportAgent(ctx, report); err != nil {
		return err
	}
	err = r.expect(ctx, 0, look, "broker: "+r.dir+" is readable", "cannot read log segments", r.path("hidden")+": no such file")
	if err != nil {
		return err
	}
	report.BrokerId = 2
	if _, err := client.ReportAgent(ctx, report); err == nil {
		return errors.New("the daemon of broker 1 took a report of broker 2")
	}
	return r.expect(ctx, 1, look, "problem  broker: ", "broker 2 of cluster", "-> give the daemon")
}

// secondDaemon: doctor says so, and where it is, if another daemon took this broker's name.
func secondDaemon(ctx context.Context, r *rig) error {
	if _, err := r.start(ctx, r.configuration("")); err != nil {
		return err
	}
	look := []string{"doctor", "--config", r.path("w.yaml")}
	if err := r.expect(ctx, 0, look, "answers within"); err != nil {
		return err
	}
	other := &rig{binary: r.binary, dir: r.path("2")}
	defer other.killAll()
	if err := os.Mkdir(other.dir, 0o755); err != nil {
		return err
	}
	if _, err := other.start(ctx, strings.Replace(r.configuration(""), r.target(), other.target(), 1)); err != nil {
		return err
	}
	host, err := os.Hostname()
	if err != nil {
		return err
	}
	return r.expect(ctx, 1, look, "problem  daemon: a second daemon serves broker 1", "on host "+host)
}

// replacedZone: a zone whose folder goes is down, which status and its exit code say, and it is back when there is a
// folder again, without a restart.
func replacedZone(ctx context.Context, r *rig) error {
	p, err := r.start(ctx, r.configuration("combine: {max_frames_per_object: 1}\n"))
	if err != nil {
		return err
	}
	stop := copyOnAndOn(ctx, r.target())
	defer stop()
	if err := os.Rename(r.path("zone-c"), r.path("lost")); err != nil {
		return err
	}
	ask := []string{"status", "--target", r.target()}
	told := func(code int, want ...string) func(context.Context) error {
		return func(ctx context.Context) error { return r.expect(ctx, code, ask, want...) }
	}
	waiting, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err := p.Await(waiting, "the zone is down", told(1, "zone c", "down", "directory does not exist")); err != nil {
		return err
	}
	if err := os.Mkdir(r.path("zone-c"), 0o755); err != nil {
		return err
	}
	return p.Await(waiting, "the zone is back", told(0, "zone c"))
}

// startsBeforeItsZones: a daemon whose folders are not mounted yet tells systemd that it is ready, and status what it waits
// for. It serves when there is a quorum.
func startsBeforeItsZones(ctx context.Context, r *rig) error {
	for _, zone := range []string{"zone-a", "zone-b"} {
		if err := os.RemoveAll(r.path(zone)); err != nil {
			return err
		}
	}
	systemd, err := listenForNotifications(r.path("notify"))
	if err != nil {
		return err
	}
	defer systemd.Close()
	if err := r.configure(r.configuration("")); err != nil {
		return err
	}
	p, err := process.Start(process.Spec{
		Name: "walbridge", Path: r.binary, Args: []string{"serve", "--config", r.path("w.yaml")}, Env: systemd.env(watchdogPeriod), Log: r.log(),
	})
	if err != nil {
		return err
	}
	r.running = append(r.running, p)
	if err := systemd.await("READY=1", timeout); err != nil {
		return err
	}
	if err := r.awaitLog(ctx, p, "waiting for a quorum of zones"); err != nil {
		return err
	}
	err = r.expect(ctx, 1, []string{"status", "--target", r.target()}, "waiting for", "a quorum of zones", "no such file or directory")
	if err != nil {
		return err
	}
	err = r.expect(ctx, 1, []string{"doctor", "--config", r.path("w.yaml")}, "problem  daemon: it waits for a quorum of zones")
	if err != nil {
		return err
	}
	if err := os.Mkdir(r.path("zone-b"), 0o755); err != nil {
		return err
	}
	return r.awaitLog(ctx, p, "msg=serving")
}
