package main

import (
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost"
)

// cloudFlag is the flag --cloud. It implements pflag.Value.
type cloudFlag struct {
	text string
	// priceList and platform are zero if the flag does not state them.
	priceList string
	platform  cluster.Platform
}

func (f *cloudFlag) addFlag(cmd *cobra.Command) {
	cmd.Flags().Var(f, "cloud", "aws-us-east-1, aws, gcp or azure, and msk, free-replication or no-agent (default: detected)")
}

func (f *cloudFlag) String() string { return f.text }

func (f *cloudFlag) Type() string { return "list" }

func (f *cloudFlag) Set(text string) error {
	f.text = text
	for word := range strings.SplitSeq(strings.ToLower(text), ",") {
		switch word {
		case "msk":
			f.platform = cluster.ManagedPlatform("Amazon MSK")
		case "free-replication":
			f.platform.IsReplicationFree = true
		case "no-agent":
			f.platform.ForbidsAgent = true
		default:
			if _, err := cost.ListPrices().Cloud(word); err != nil {
				return fmt.Errorf("%w, msk, free-replication, no-agent", err)
			}
			f.priceList = word
		}
	}
	return nil
}
