package main

import (
	"os"

	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"
)

// manCommand writes the manual pages for the packages. Cobra takes their date from $SOURCE_DATE_EPOCH.
func manCommand(root *cobra.Command) *cobra.Command {
	return &cobra.Command{
		Use:     "man DIRECTORY",
		Short:   "Write the manual pages",
		Hidden:  true,
		Args:    exactArgs(1),
		Example: "  walbridge man /usr/share/man/man1",
		RunE: func(_ *cobra.Command, args []string) error {
			if err := os.MkdirAll(args[0], 0o755); err != nil {
				return err
			}
			root.DisableAutoGenTag = true
			header := &doc.GenManHeader{Section: "1", Source: "Walbridge " + buildVersion(), Manual: "Walbridge"}
			return doc.GenManTree(root, header, args[0])
		},
	}
}
