package testbed

import (
	"time"

	"github.com/walbridge/walbridge/integration/harness/process"
)

// CPU is the processor's time that the brokers and the daemons have used, without that of the JVMs' compilers: a broker
// that has run for weeks compiles nothing.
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
