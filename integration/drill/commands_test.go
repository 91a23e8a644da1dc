//go:build integration

package drill_test

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/walbridge/walbridge/integration/harness/await"
	"github.com/walbridge/walbridge/integration/harness/fixture"
	"github.com/walbridge/walbridge/integration/harness/oracle"
	"github.com/walbridge/walbridge/internal/sleep"
)

// commandTimeout only ends a command that hangs.
const commandTimeout = 5 * time.Minute

// result is the outcome of a command.
type result struct {
	stdout, stderr string
	exitCode       int
}

// run runs a line in a shell, and keeps its output in the drill's directory.
func (d *drill) run(ctx context.Context, line string) (result, error) {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	cmd, err := fixture.PrintedCommand(ctx, line)
	if err != nil {
		return result{}, err
	}
	var stdout, stderr bytes.Buffer
	cmd.Stdout, cmd.Stderr = &stdout, &stderr
	started := stamp("%s", line)
	if err := cmd.Run(); cmd.ProcessState == nil || ctx.Err() != nil {
		return result{}, fmt.Errorf("%s: %w", line, cmp.Or(ctx.Err(), err))
	}
	r := result{stdout: stdout.String(), stderr: stderr.String(), exitCode: cmd.ProcessState.ExitCode()}
	transcript := fmt.Appendf(nil, "%s\n%s%s%s\n", started, r.stdout, r.stderr, stamp("exit code %d", r.exitCode))
	return r, os.WriteFile(filepath.Join(d.dir, fmt.Sprintf("command-%04d.log", d.commands.Add(1))), transcript, 0o644)
}

// backupCommand returns the line of a command on the buckets in a directory.
func backupCommand(dir string, args ...string) string {
	return fmt.Sprintf("walbridge backup %s --config=%s", strings.Join(args, " "), filepath.Join(dir, "walbridge.yaml"))
}

// listedTopic is the part of verify's JSON that describes a topic.
type listedTopic struct {
	TopicID                       string    `json:"topic_id"`
	EvidenceTime                  time.Time `json:"evidence_time"`
	UnknownGroups                 string    `json:"unknown_groups"`
	Complete, Deleted, Deselected bool
}

// verify returns the topics that verify lists for a cluster, by ID.
func (d *drill) verify(ctx context.Context, dir, cluster string) (map[string]listedTopic, error) {
	r, err := d.run(ctx, backupCommand(dir, "verify", "--output=json", "--cluster-id="+cluster))
	if err != nil {
		return nil, err
	}
	var listing struct{ Topics []listedTopic }
	if err := json.Unmarshal([]byte(r.stdout), &listing); err != nil {
		return nil, fmt.Errorf("verify exits with %d: %s: %w", r.exitCode, r.stderr, err)
	}
	topics := map[string]listedTopic{}
	for _, topic := range listing.Topics {
		topics[topic.TopicID] = topic
	}
	return topics, nil
}

// verifyRepeatedly starts verify every two seconds, and yields each result. The runs overlap, because one that finds a gap takes 12 seconds.
func (d *drill) verifyRepeatedly(ctx context.Context, cluster string) iter.Seq2[map[string]listedTopic, error] {
	type outcome struct {
		listed map[string]listedTopic
		err    error
	}
	return func(yield func(map[string]listedTopic, error) bool) {
		var runs sync.WaitGroup
		defer runs.Wait()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		outcomes, ticks := make(chan outcome), time.Tick(2*time.Second)
		for {
			select {
			case <-ticks:
				runs.Go(func() {
					listed, err := d.verify(ctx, d.bucketsDir, cluster)
					select {
					case outcomes <- outcome{listed, err}:
					case <-ctx.Done():
					}
				})
			case o := <-outcomes:
				if !yield(o.listed, o.err) {
					return
				}
			case <-ctx.Done():
				yield(nil, ctx.Err())
				return
			}
		}
	}
}

// awaitBackup waits until verify calls the selected topics of one cluster complete as of now, and knows their groups. A topic for which
// it never does breaks the rule.
func (d *drill) awaitBackup(ctx context.Context, rule oracle.Rule, lives ...*life) error {
	since := time.Now()
	waiting := slices.DeleteFunc(slices.Clone(lives), func(l *life) bool { return l.topic.IsDeleted || l.topic.IsDeselected || l.hasLastingGap })
	if len(waiting) == 0 {
		return nil
	}
	s := waiting[0].site
	// The printed time advances every minute, and sooner when a topic is created.
	if err := s.CreateTopic(ctx, s.scratchName(), len(s.Zones), nil); err != nil {
		return err
	}
	var listed map[string]listedTopic
	var err error
	for listed, err = range d.verifyRepeatedly(ctx, s.id()) {
		if err != nil {
			return err
		}
		waiting = slices.DeleteFunc(waiting, func(l *life) bool {
			topic := listed[l.topic.ID]
			isCurrent := topic.EvidenceTime.After(since) && !topic.Deleted && !topic.Deselected
			if isCurrent && topic.Complete {
				l.topic.Verified = topic.EvidenceTime
			}
			// Brokers upload only from their disks, so the gap of a tiered topic can last.
			return isCurrent && (topic.Complete || l.isTiered) && topic.UnknownGroups == ""
		})
		if len(waiting) == 0 || time.Since(since) > patience {
			break
		}
	}
	for _, l := range waiting {
		l.hasLastingGap = true
		d.report("waiting for the backup", l.topic, oracle.Violationf(rule, "after %v, verify prints %+v", patience, listed[l.topic.ID]))
	}
	return nil
}

// awaitInitialUploads waits until status warns of no initial upload. verify can call a table complete before its new leader's has ended.
func (s *site) awaitInitialUploads(ctx context.Context) error {
	const statusDelay = 3 * time.Second // status shows the agent's last report, which may precede an election.
	time.Sleep(statusDelay)
	return await.Until(ctx, patience, "status warns of no initial upload", func(ctx context.Context) error {
		for _, z := range s.Zones {
			status, err := z.Daemon.Run(ctx, "status") // It also fails for a lasting gap.
			if len(status) == 0 || bytes.Contains(status, []byte("initial upload")) {
				return errors.Join(fmt.Errorf("%s", status), err, sleep.For(ctx, 500*time.Millisecond))
			}
		}
		return nil
	})
}

// replay runs a replay from the buckets in a directory.
func (d *drill) replay(ctx context.Context, dir, line string) (*oracle.Recovery, result, error) {
	held, err := d.heldIn(dir)
	if err != nil {
		return nil, result{}, err
	}
	r, err := d.run(ctx, line+" --output=json")
	if err != nil {
		return nil, r, err
	}
	recovery := &oracle.Recovery{ExitCode: r.exitCode, Held: held, IncludesDeleted: strings.Contains(line, "--include-deleted")}
	if r.stdout != "" {
		err = json.Unmarshal([]byte(r.stdout), &recovery.Output)
	}
	recovery.Error = cmp.Or(recovery.Error, r.stderr)
	return recovery, r, err
}
