package main

import (
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// helpColumns is the width of the help.
const helpColumns = 110

// placeholders replaces the names of pflag's Go types in the help.
var placeholders = map[string]string{"bool": "", "int32": "int", "stringArray": "string", "stringSlice": "list", "stringToInt": "name=int"}

func init() { cobra.AddTemplateFunc("flagUsages", flagUsages) }

// useShortFlagUsages makes the help of a command and its subcommands use flagUsages.
func useShortFlagUsages(cmd *cobra.Command) {
	cmd.SetUsageTemplate(strings.ReplaceAll(cmd.UsageTemplate(), ".LocalFlags.FlagUsages", "flagUsages .LocalFlags"))
}

// flagUsages is like [pflag.FlagSet.FlagUsages], but wraps its lines, and uses the placeholders.
func flagUsages(flags *pflag.FlagSet) string {
	var shown pflag.FlagSet
	shown.SortFlags = true
	flags.VisitAll(func(flag *pflag.Flag) {
		renamed := *flag
		if placeholder, ok := placeholders[flag.Value.Type()]; ok {
			renamed.Value = shownValue{Value: flag.Value, placeholder: placeholder}
			renamed.NoOptDefVal = ""
			renamed.DefValue = strings.Trim(flag.DefValue, "[]") // An empty list then counts as no default.
		}
		shown.AddFlag(&renamed)
	})
	return shown.FlagUsagesWrapped(helpColumns)
}

// shownValue is a flag's value with another name for its type.
type shownValue struct {
	pflag.Value
	placeholder string
}

func (v shownValue) Type() string { return v.placeholder }
