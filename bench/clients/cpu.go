package clients

import (
	"errors"
	"os"
	"time"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// cpuTimes is the cumulative CPU time of the components that compete with the clients.
type cpuTimes struct{ brokers, compilers, daemons, harness time.Duration }

func (b *benchmark) cpuTimes() (t cpuTimes, err error) {
	if t.brokers, t.daemons, err = b.bed.CPU(); err != nil {
		return t, err
	}
	for _, z := range b.bed.Zones {
		used, compilerErr := process.CompilerTime(z.Broker.PID())
		if compilerErr != nil {
			return t, compilerErr
		}
		t.compilers += used
	}
	t.harness, err = process.CPUTime(os.Getpid())
	return t, err
}

// repeatUntilCompiled repeats action until the brokers' JIT compilers use less than idleCores during it, or until limit
// has passed.
func (b *benchmark) repeatUntilCompiled(idleCores float64, limit time.Duration, action func() error) error {
	for end := time.Now().Add(limit); ; {
		start := time.Now()
		before, beforeErr := b.cpuTimes()
		actionErr := action()
		after, err := b.cpuTimes()
		isIdle := (after.compilers - before.compilers).Seconds() < idleCores*time.Since(start).Seconds()
		if err = errors.Join(beforeErr, actionErr, err); err != nil || isIdle || time.Now().After(end) {
			return err
		}
	}
}

// measureCPU records the CPU time per GB of bulk traffic while action runs.
func (c *comparison) measureCPU(action func() error) error {
	acked := c.bulk.Acked()
	before, err := c.cpuTimes()
	if err = errors.Join(err, action()); err != nil {
		return err
	}
	after, err := c.cpuTimes()
	gigabytes := float64(c.bulk.Acked()-acked) * bulkRecordBytes / 1e9
	record := func(name string, used time.Duration) {
		c.record(reference, "CPU-s/GB: "+name, used.Seconds()/gigabytes)
	}
	record("brokers", after.brokers-before.brokers)
	record("brokers' JIT compilers", after.compilers-before.compilers)
	record("daemons", after.daemons-before.daemons)
	record("harness and simulated buckets", after.harness-before.harness)
	return err
}
