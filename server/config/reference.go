package config

import (
	"fmt"
	"strings"
)

// Reference returns the documentation of all keys as Markdown: docs/reference/daemon-config.md.
func Reference() string {
	var b strings.Builder
	b.WriteString(`# Daemon configuration

<!-- Generated from server/config/keys.go by: WALBRIDGE_WRITE=1 go test -run TestReferences ./cmd/walbridge -->

The daemon reads one YAML file, by default /etc/walbridge/walbridge.yaml. Unknown keys, missing units and conflicting
values are errors. Sizes are integers with the unit B, KiB, MiB or GiB. Durations use ms, s, m or h, in lower case.
YAML tags, anchors and aliases are not supported.
To validate a file without starting the daemon, run ` + "`walbridge config check FILE`" + `.

SIGHUP (` + "`systemctl reload walbridge`" + `) applies the keys marked *Reloadable*. Other
changes are logged and require a restart. If the file is invalid, the daemon keeps its current configuration.
`)
	section := "-" // No key is in this section, so the first key gets a heading.
	for _, k := range Keys {
		name := k.section()
		if name != section {
			section = name
			title := "General"
			if name != "" {
				title = "`" + name + "`"
			}
			fmt.Fprintf(&b, "\n## %s\n\n| key | default | valid values | description |\n|---|---|---|---|\n", title)
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", k.Path, k.displayDefault(), k.Valid, k.description())
	}
	return b.String()
}

// section returns the YAML section under which the reference lists the key, or "" for top-level keys and their items.
func (k Key) section() string {
	name, _, isNested := strings.Cut(k.Path, ".")
	if !isNested || strings.HasSuffix(name, "[]") {
		return ""
	}
	return name
}

// displayDefault returns the key's cell in the reference's column of defaults.
func (k Key) displayDefault() string {
	switch {
	case strings.HasPrefix(k.Path, "zones"):
		return "*required*"
	case k.Default == "" || k.Default == "[]":
		return ""
	}
	return "`" + strings.Trim(k.Default, `"`) + "`"
}

// description returns the key's cell in the reference's column of descriptions.
func (k Key) description() string {
	doc := k.Doc
	if k.Reload {
		doc += " *Reloadable.*"
	}
	if k.Env != "" {
		doc += " Environment variable: `" + k.Env + "`."
	}
	return doc
}
