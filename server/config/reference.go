package config

import (
	"fmt"
	"strings"
)

// Reference returns the documentation of all keys as Markdown: docs/configuration.md.
func Reference() string {
	var b strings.Builder
	b.WriteString(`# Configuration

<!-- Printed by: walbridge config reference. Do not edit. -->

Each daemon has one YAML file: ` + "`walbridge serve --config FILE`" + `. Unknown keys, values without units and contradictions are
errors, reported with line, column and valid values. To check a file without starting the daemon, run
` + "`walbridge config check FILE`" + `. Sizes are whole numbers with B, KiB, MiB or GiB; durations use ms, s, m or h.

SIGHUP (` + "`systemctl reload walbridge`" + `) reloads the file. Keys marked *reload* and the files of ` + "`tls`" + ` take effect at once; other
changes need a restart, and the log lists them. If the file has a mistake, nothing changes.
`)
	section := "-"
	for _, k := range Keys {
		name, _, nested := strings.Cut(k.Path, ".")
		if !nested || strings.HasSuffix(name, "[]") {
			name = ""
		}
		if name != section {
			section = name
			title := "The daemon and its zones"
			if name != "" {
				title = "`" + name + "`"
			}
			fmt.Fprintf(&b, "\n## %s\n\n| key | default | must be | meaning |\n|---|---|---|---|\n", title)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", k.Path, k.shownDefault(), k.Valid, k.means())
	}
	return b.String()
}

func (k Key) shownDefault() string {
	switch {
	case k.Path == "cluster_id" || k.Path == "broker_id" || strings.HasPrefix(k.Path, "zones"):
		return "*required*"
	case k.Default == "" || k.Default == "[]":
		return ""
	}
	return "`" + strings.Trim(k.Default, `"`) + "`"
}

func (k Key) means() string {
	doc := k.Doc
	if k.Reload {
		doc += " *Reload.*"
	}
	if k.Env != "" {
		doc += " Can also be set with the environment variable `" + k.Env + "`."
	}
	return doc
}
