package main

import (
	"errors"
	"net"

	"github.com/spf13/cobra"
)

// listenFlag is the flag --listen of the commands that serve metrics. It implements pflag.Value.
type listenFlag string

func (f *listenFlag) addFlag(cmd *cobra.Command, defaultAddress listenFlag) {
	*f = defaultAddress
	cmd.Flags().Var(f, "listen", "address to serve the metrics on: host:port")
}

func (f *listenFlag) Set(text string) error {
	if _, _, err := net.SplitHostPort(text); err != nil {
		return errors.New("must be host:port or :port")
	}
	*f = listenFlag(text)
	return nil
}

func (f *listenFlag) String() string { return string(*f) }
func (f *listenFlag) Type() string   { return "string" }
