package backends

// Verdict classifies a [Finding]. Verdicts are ordered by severity.
type Verdict int

// The verdicts of a check.
const (
	OK      Verdict = iota
	Skipped         // the check did not run
	Warning         // increases cost or risk
	Problem         // causes an outage or data loss, or costs more than Walbridge saves
)

func (v Verdict) String() string { return [...]string{"ok", "skipped", "warning", "problem"}[v] }

// MarshalText implements encoding.TextMarshaler.
func (v Verdict) MarshalText() ([]byte, error) { return []byte(v.String()), nil }

// Finding is the result of one diagnostic check, as printed by walbridge doctor.
type Finding struct {
	Verdict Verdict `json:"verdict"`
	// Check is the subject, such as "identity" or "versioning".
	Check  string `json:"check"`
	Detail string `json:"detail"`
	// Remedy is the corrective action. It is empty if none is needed or Detail includes it.
	Remedy string `json:"remedy,omitempty"`
}
