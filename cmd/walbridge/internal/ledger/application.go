package ledger

import (
	"cmp"
	"regexp"
	"strconv"
	"strings"
)

// Application is the clients that have the same principal, and the same client id apart from a suffix that identifies
// the instance. Both fields are untrusted.
type Application struct {
	Name string `json:"application"`
	// Principal is empty for unauthenticated clients.
	Principal string `json:"principal,omitempty"`
}

// OtherApplications stands for the applications that are not listed.
var OtherApplications = Application{Name: "(other)"}

// podCharacter is the alphabet of the names that Kubernetes generates (k8s.io/apimachinery/pkg/util/rand). It has no
// vowels, so it rarely matches a word.
const podCharacter = `[bcdfghjklmnpqrstvwxz2456789]`

var (
	// uniquePart matches a part of a client id that belongs to one process, and everything after it: a UUID, or the
	// hash and suffix of a Deployment's pod.
	uniquePart = regexp.MustCompile(`(?s)(?:[-_.:@]?(?i:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}).*|` +
		`-` + podCharacter + `{6,10}-` + podCharacter + `{5}(?:[-_.:@].*)?)$`)
	// hostPart matches the default host name of an EC2 instance, and everything after it.
	hostPart = regexp.MustCompile(`(?s)[-_.:@]ip(?:-\d{1,3}){4}.*$`)
	// numberedPart matches trailing ordinals, addresses, versions, hexadecimal ids, and the suffixes of other pods.
	numberedPart = regexp.MustCompile(`(?:[-_.:@#](?:\d+|[0-9a-f]{8,})|-` + podCharacter + `{5})+$`)
	// wordPart matches the start of a numberedPart, up to a common word that only looks like the suffix of a pod.
	wordPart = regexp.MustCompile(`^.*-(?:[a-z]{2}sql|https|smtps)`)
)

// NewApplication returns the application of a client.
func NewApplication(principal, clientID string) Application {
	name := clientID
	for _, suffix := range []*regexp.Regexp{uniquePart, hostPart} {
		name = suffix.ReplaceAllString(name, "")
	}
	numbered := numberedPart.FindString(name)
	name = strings.TrimSuffix(name, numbered) + wordPart.FindString(numbered)
	if principal == "ANONYMOUS" {
		principal = ""
	}
	return Application{Name: name, Principal: principal}
}

// namesOneProcess reports whether a client id is certain enough to belong to a single process.
func namesOneProcess(clientID string) bool { return uniquePart.MatchString(clientID) }

// String returns the name to show. It is quoted, so it has no control characters.
func (a Application) String() string {
	if a == OtherApplications {
		return "(other applications)"
	}
	if a.Principal == "" {
		return strconv.Quote(a.Name)
	}
	return strconv.Quote(a.Name) + " of " + strconv.Quote(a.Principal)
}

// Compare orders applications by name and principal.
func (a Application) Compare(other Application) int {
	return cmp.Or(strings.Compare(a.Name, other.Name), strings.Compare(a.Principal, other.Principal))
}
