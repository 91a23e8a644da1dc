package daemon

import (
	"fmt"
	"log/slog"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"golang.org/x/sys/unix"
)

// States for sd_notify(3). Notifications are dropped unless the daemon runs under systemd.
const (
	notifyReady    = daemon.SdNotifyReady
	notifyStopping = daemon.SdNotifyStopping
	notifyWatchdog = daemon.SdNotifyWatchdog
)

// notify sends a state to systemd, and logs a failure.
func notify(logger *slog.Logger, state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		logger.Warn("cannot notify systemd", "state", state, "err", err)
	}
}

// notifyReloading starts a reload, which notifyReady ends. systemd needs the time to tell reloads apart.
func notifyReloading(logger *slog.Logger) {
	var now unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &now) // This clock cannot fail.
	micros := time.Duration(now.Nano()).Microseconds()
	notify(logger, fmt.Sprintf("%s\nMONOTONIC_USEC=%d", daemon.SdNotifyReloading, micros))
}

const (
	// heartbeatsPerTimeout is the number of heartbeats within the timeout of the systemd watchdog and of /livez. One late
	// heartbeat therefore causes no restart.
	heartbeatsPerTimeout = 3
	// defaultWatchdogTimeout applies to /livez if systemd has no watchdog for the daemon.
	defaultWatchdogTimeout = 30 * time.Second
)

// heartbeatInterval returns the time between two heartbeats for the systemd watchdog and /livez.
func heartbeatInterval() (time.Duration, error) {
	timeout, err := daemon.SdWatchdogEnabled(false)
	if err != nil {
		return 0, fmt.Errorf("WATCHDOG_USEC: %w", err)
	}
	if timeout == 0 {
		timeout = defaultWatchdogTimeout
	}
	return timeout / heartbeatsPerTimeout, nil
}
