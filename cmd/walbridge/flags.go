package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"google.golang.org/grpc"

	"github.com/walbridge/walbridge/client/daemonclient"
	"github.com/walbridge/walbridge/client/kafkaclient"
	"github.com/walbridge/walbridge/command/daemonconfig"
	"github.com/walbridge/walbridge/internal/console"
	"github.com/walbridge/walbridge/internal/usage"
	"github.com/walbridge/walbridge/report/plan"
)

// Paths used by the deb and rpm packages and the container images.
const (
	defaultConfig = "/etc/walbridge/walbridge.yaml"
	defaultTarget = "unix:///run/walbridge/walbridge.sock"
	agentJar      = "/usr/share/walbridge/walbridge-agent.jar"
)

// connectTimeout limits the first request to Kafka, including the handshakes of TLS and SASL.
const connectTimeout = 30 * time.Second

func addConfigFlag(cmd *cobra.Command, path *string) {
	cmd.Flags().StringVar(path, "config", defaultConfig, "daemon configuration file")
}

// hideDefaults omits the defaults of flags from the help, because a default such as -1 only means "not set". The flags
// keep their values: pflag uses DefValue only for the help, and omits a default of "0".
func hideDefaults(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		cmd.Flags().Lookup(name).DefValue = "0"
	}
}

// listTypes are the types of the flags that collect the values of all their occurrences.
var listTypes = []string{"stringArray", "stringSlice", "stringToInt"}

// checkRepeatedFlags returns a usage error if a command line repeats any other flag, of which pflag would keep only the last
// value. It sets no flag, and leaves all other mistakes to Cobra.
func checkRepeatedFlags(root *cobra.Command, args []string) (repeatErr error) {
	cmd, flagArgs, _ := root.Find(args)
	cmd.InitDefaultHelpFlag() // Otherwise pflag prints its own help.
	isSet := map[string]bool{}
	_ = cmd.Flags().ParseAll(flagArgs, func(flag *pflag.Flag, _ string) error {
		if isSet[flag.Name] && !slices.Contains(listTypes, flag.Value.Type()) {
			repeatErr = usage.Errorf("--%s may be given only once", flag.Name)
		}
		isSet[flag.Name] = true
		return nil
	})
	return repeatErr
}

func addTargetFlag(cmd *cobra.Command, target *daemonclient.Target) {
	cmd.Flags().StringVar((*string)(target), "target", "", "the daemon's socket: unix:///path (default: listen in --config)")
}

// daemonFlags locate the daemon, for a command that needs nothing else from its configuration.
type daemonFlags struct {
	target     daemonclient.Target
	configPath string
}

func (f *daemonFlags) addFlags(cmd *cobra.Command) {
	addConfigFlag(cmd, &f.configPath)
	addTargetFlag(cmd, &f.target)
}

// dial sets f.target, and returns a client of the daemon. The default configuration file may be missing or unreadable, so
// the default socket then applies.
func (f *daemonFlags) dial() (*grpc.ClientConn, error) {
	if f.target == "" {
		c, err := daemonconfig.Load(f.configPath)
		switch {
		case err == nil:
			f.target = daemonclient.Target(c.Listen)
		case f.configPath == defaultConfig:
			f.target = defaultTarget
		default:
			return nil, err
		}
	}
	conn, err := f.target.Dial()
	if err != nil {
		return nil, usage.Wrap(err)
	}
	return conn, nil
}

// kafkaFlags are the connection flags of Kafka's own command-line tools.
type kafkaFlags struct {
	// bootstrap is --bootstrap-server, and is empty if the flag is not set.
	bootstrap string
	// properties is the path in --command-config.
	properties string
}

func (k *kafkaFlags) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&k.bootstrap, "bootstrap-server", "", "Kafka brokers to connect to: host:port,...")
	cmd.Flags().StringVar(&k.properties, "command-config", "", "Kafka client properties file, for TLS and SASL")
	cmd.PreRunE = func(*cobra.Command, []string) error { return k.validate() }
}

func (k *kafkaFlags) validate() error {
	if k.properties != "" && k.bootstrap == "" {
		return usage.Errorf("--command-config requires --bootstrap-server")
	}
	for server := range strings.SplitSeq(k.bootstrap, ",") {
		_, portText, splitErr := net.SplitHostPort(strings.TrimSpace(server))
		hasPort := splitErr == nil // newClient reports a server without a port.
		if hasPort && !isValidPort(portText) {
			return usage.Errorf("bootstrap server %q: must be host:port, with a port from 1 to 65535", server)
		}
	}
	return nil
}

func isValidPort(text string) bool {
	port, err := strconv.Atoi(text)
	return err == nil && port >= 1 && port <= 65535
}

// toolOptions returns the connection options for the Kafka commands that reports print.
func (k *kafkaFlags) toolOptions() plan.ToolOptions {
	return plan.ToolOptions{Bootstrap: k.bootstrap, Properties: k.properties}
}

// newClient returns a client that warns about unreachable brokers. The caller must close it.
func (k *kafkaFlags) newClient() (*kgo.Client, error) { return k.newClientWarning(console.Warnf) }

func (k *kafkaFlags) newClientWarning(warnf func(format string, args ...any)) (*kgo.Client, error) {
	client, err := kafkaclient.New(k.bootstrap, k.properties, kafkaclient.WarnIfUnreachable(warnf))
	if err != nil {
		return nil, usage.Wrap(err)
	}
	return client, nil
}

// connect is like newClient, but fails unless a bootstrap server responds. It does not also warn about that failure.
func (k *kafkaFlags) connect(ctx context.Context) (*kgo.Client, error) {
	var isConnected atomic.Bool
	client, err := k.newClientWarning(func(format string, args ...any) {
		if isConnected.Load() {
			console.Warnf(format, args...)
		}
	})
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	if err = client.Ping(ctx); err != nil {
		client.Close()
		return nil, fmt.Errorf("cluster at %s: %w", k.bootstrap, kafkaclient.WithRemedy(err))
	}
	isConnected.Store(true)
	return client, nil
}

// outputFormat is the value of --output. It implements pflag.Value.
type outputFormat string

func (f *outputFormat) addFlag(cmd *cobra.Command) {
	*f = "text"
	cmd.Flags().Var(f, "output", "output format: text or json")
}

func (f *outputFormat) Set(text string) error {
	text = strings.ToLower(text)
	if text != "text" && text != "json" {
		return errors.New("must be text or json")
	}
	*f = outputFormat(text)
	return nil
}

func (f *outputFormat) String() string { return string(*f) }
func (f *outputFormat) Type() string   { return "string" }

// newLogger returns the logger of a command whose only output is its log.
func (f *outputFormat) newLogger(w io.Writer) *slog.Logger {
	if *f == "json" {
		return slog.New(slog.NewJSONHandler(w, nil))
	}
	return slog.New(slog.NewTextHandler(w, nil))
}

// timeoutFlag is the value of --timeout. It implements pflag.Value.
type timeoutFlag struct{ time.Duration }

func (f *timeoutFlag) addFlag(cmd *cobra.Command, defaultValue time.Duration) {
	f.Duration = defaultValue
	cmd.Flags().Var(f, "timeout", "timeout for the whole command")
}

func (f *timeoutFlag) Set(text string) error {
	timeout, err := time.ParseDuration(text)
	if err != nil || timeout <= 0 {
		return errors.New("must be a positive duration, such as 30s")
	}
	f.Duration = timeout
	return nil
}

func (f *timeoutFlag) Type() string { return "duration" }

// timeFlag is an RFC 3339 timestamp or a duration before now. It implements pflag.Value.
type timeFlag struct {
	time.Time
	// isRelative reports whether the time was given as a duration.
	isRelative bool
}

func (f *timeFlag) Set(text string) error {
	ago, err := time.ParseDuration(text)
	if err == nil && ago >= 0 {
		f.Time, f.isRelative = time.Now().Add(-ago), true
		return nil
	}
	t, err := time.Parse(time.RFC3339, text)
	if err != nil {
		return errors.New("must be a time, such as 2026-12-17T10:00:00Z, or a duration before now in s, m or h, such as 30m or 48h")
	}
	f.Time, f.isRelative = t, false
	return nil
}

func (f *timeFlag) String() string {
	if f.IsZero() {
		return ""
	}
	return f.Format(time.RFC3339)
}

func (f *timeFlag) Type() string { return "time" }
