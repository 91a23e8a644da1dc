package doctor

import (
	"bytes"
	"fmt"
	"io"
	"strings"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/internal/human"
	"github.com/walbridge/walbridge/internal/shell"
)

// WriteText writes the warnings and problems, or all findings if isVerbose is set, and then a summary.
func WriteText(w io.Writer, findings []backends.Finding, isVerbose bool) error {
	var text bytes.Buffer
	shown := findings
	if !isVerbose {
		shown = distinctCauses(findings)
	}
	for _, f := range shown {
		text.WriteString(FormatFinding(f))
	}
	if text.Len() > 0 {
		text.WriteByte('\n')
	}
	fmt.Fprintln(&text, Summarize(findings))
	_, err := text.WriteTo(w)
	return err
}

// distinctCauses returns the warnings and the problems. Those that differ only in their check, such as the same error from
// each bucket, become one finding.
func distinctCauses(findings []backends.Finding) []backends.Finding {
	var causes []backends.Finding
	checks := map[backends.Finding][]string{}
	for _, f := range findings {
		if f.Verdict < backends.Warning {
			continue
		}
		cause := backends.Finding{Verdict: f.Verdict, Detail: human.WithoutRequestIDs(f.Detail), Remedy: f.Remedy}
		if checks[cause] == nil {
			causes = append(causes, cause)
		}
		checks[cause] = append(checks[cause], f.Check)
	}
	for i, cause := range causes {
		causes[i].Check = human.List(checks[cause])
	}
	return causes
}

// FormatFinding returns a line with the finding, and a second line with its remedy as a shell comment, if it has one.
func FormatFinding(f backends.Finding) string {
	detail := strings.ReplaceAll(f.Detail, "\n", "\n    ")
	text := fmt.Sprintf("%-8s %s: %s\n", f.Verdict, f.Check, detail)
	if f.Remedy != "" {
		text += fmt.Sprintf("         %s\n", shell.Comment(f.Remedy))
	}
	return text
}

// Summarize counts the findings by verdict.
func Summarize(findings []backends.Finding) string {
	counts := map[backends.Verdict]int{}
	for _, f := range findings {
		counts[f.Verdict]++
	}
	return fmt.Sprintf("problems: %d, warnings: %d, passed: %d, skipped: %d",
		counts[backends.Problem], counts[backends.Warning], counts[backends.OK], counts[backends.Skipped])
}
