package testbed

import (
	"time"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// CPU returns the CPU time used by the brokers and by the daemons. It excludes JIT compilation, which is negligible in
// a long-running broker.
func (t *Testbed) CPU() (brokers, daemons time.Duration, err error) {
	for _, z := range t.Zones {
		used, err := process.CPUTime(z.Broker.PID())
		if err != nil {
			return 0, 0, err
		}
		compiled, err := process.CompilerTime(z.Broker.PID())
		if err != nil {
			return 0, 0, err
		}
		brokers += used - compiled
		if z.Daemon != nil {
			if used, err = process.CPUTime(z.Daemon.PID()); err != nil {
				return 0, 0, err
			}
			daemons += used
		}
	}
	return brokers, daemons, nil
}
