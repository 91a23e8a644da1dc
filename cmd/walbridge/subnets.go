package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/client/subnets"
	"github.com/walbridge/walbridge/internal/inputfile"
)

// subnetsFlag is the flag --subnets. It implements pflag.Value.
type subnetsFlag struct {
	subnets.Lookup
	text string
}

func (f *subnetsFlag) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(f, "subnets",
		"zones of the consumers of brokers without the agent: the output of walbridge zones, or a file with that output")
}

func (f *subnetsFlag) String() string { return f.text }

func (f *subnetsFlag) Type() string { return "list" }

func (f *subnetsFlag) Set(text string) (err error) {
	f.text = text
	if text != "" && !strings.Contains(text, "=") {
		content, readErr := inputfile.ReadText(text, inputfile.Settings)
		if readErr != nil {
			return fmt.Errorf("it is not SUBNET=ZONE, such as 10.0.0.0/20=us-east-1a, nor a file: %w", readErr)
		}
		text = string(content)
	}
	f.Lookup, err = subnets.Parse(text)
	return err
}
