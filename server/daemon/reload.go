package daemon

import (
	"context"
	"log/slog"
	"os"
	"os/signal"
	"strings"
	"syscall"

	"github.com/walbridge/walbridge/server/config"
	"github.com/walbridge/walbridge/server/daemon/socketauth"
)

// reloader applies changes of the configuration file to the running daemon, where possible.
type reloader struct {
	// load reads and validates the file.
	load func() (*config.Config, error)
	// running is the active configuration.
	running  config.Config
	level    *slog.LevelVar
	listener *socketauth.Listener
	logger   *slog.Logger
}

// run reloads on every SIGHUP until ctx is done.
func (r *reloader) run(ctx context.Context) {
	hangups := make(chan os.Signal, 1)
	signal.Notify(hangups, syscall.SIGHUP)
	defer signal.Stop(hangups)
	for {
		select {
		case <-hangups:
			notifyReloading(r.logger)
			r.reload()
			notify(r.logger, notifyReady)
		case <-ctx.Done():
			return
		}
	}
}

// reload applies all reloadable keys, or none if the file is invalid.
func (r *reloader) reload() {
	if err := r.applyFile(); err != nil {
		r.logger.Error("reload failed; keeping the current configuration", "err", err)
	}
}

func (r *reloader) applyFile() error {
	next, err := r.load()
	if err != nil {
		return err
	}
	brokerUID, err := LookupBrokerUID(next.Socket)
	if err != nil {
		return err
	}
	applied, needRestart := config.Changes(&r.running, next)

	r.running.Log.Level = next.Log.Level
	r.level.Set(parseLevel(next.Log))
	r.running.Socket.BrokerUser = next.Socket.BrokerUser
	r.listener.SetBrokerUID(brokerUID)
	r.logger.Info("reloaded", "applied", strings.Join(applied, " "), "wait_for_restart", strings.Join(needRestart, " "))
	return nil
}
