package ledger

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/walbridge/walbridge/internal/shell"
)

// AnonymousPrincipal is the name that Kafka gives to a client that has not authenticated.
const AnonymousPrincipal = "ANONYMOUS"

// Application stands for all clients that have the same principal, and the same client id apart from a suffix that
// identifies the instance. For example, "checkout-3" and "checkout-7d9f8c6b5d-x2b4z" both belong to "checkout".
//
// Without the agent, the same rule applies to the ids of groups, and all producers are [UnknownProducers].
//
// Name and Principal are untrusted, and can contain any character. Use [Application.String] to print them.
type Application struct {
	// Name is the client id without its suffix. It is empty if the whole id is such a suffix, like a UUID.
	Name string `json:"application"`
	// Principal is empty for clients that have not authenticated.
	Principal string `json:"principal,omitempty"`
	// IsGroup is set if Name comes from the id of a consumer group.
	IsGroup bool `json:"is_group,omitempty"`
}

// OtherApplications stands for all applications that are not listed.
var OtherApplications = Application{Name: "(other)"}

// UnknownProducers stands for the producers of the brokers without an agent. Kafka's admin protocol does not identify them.
var UnknownProducers = Application{Name: "(producers)"}

// These are the building blocks of the regular expressions below.
const (
	// separator matches a character between two parts of a client id.
	separator = `[-_.:@]`
	// uuid matches a UUID in lower or upper case.
	uuid = `(?i:[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12})`
	// podCharacter matches the alphabet of the names that Kubernetes generates (k8s.io/apimachinery/pkg/util/rand). The
	// alphabet has no vowels, so it rarely matches a word.
	podCharacter = `[bcdfghjklmnpqrstvwxz2456789]`
	// templateHash matches the hash that a Deployment puts into the names of its pods, as in "-7d9f8c6b5d".
	templateHash = `-` + podCharacter + `{6,10}`
	// podSuffix matches the random end of a pod's name, as in "-x2b4z".
	podSuffix = `-` + podCharacter + `{5}`
)

var (
	// processSuffix matches a part of a client id that is generated for a process, and everything after that part. The
	// part is either a UUID, or the end of the name of a Deployment's pod.
	processSuffix = regexp.MustCompile(`(?s)(?:` +
		separator + `?` + uuid + `.*` + `|` +
		templateHash + podSuffix + `(?:` + separator + `.*)?` +
		`)$`)
	// hostSuffix matches the default host name of an EC2 instance, as in "-ip-10-0-3-17", and everything after that name.
	hostSuffix = regexp.MustCompile(`(?s)` + separator + `ip(?:-\d{1,3}){4}.*$`)
	// numberedSuffix matches any sequence of numbers, hexadecimal ids and pod suffixes at the end of a client id. That
	// covers ordinals, IP addresses, versions, and the pods that do not belong to a Deployment.
	numberedSuffix = regexp.MustCompile(`(?:[-_.:@#](?:\d+|[0-9a-f]{8,})|` + podSuffix + `)+$`)
	// wordsInSuffix matches the start of a numberedSuffix, up to and including a common word that only looks like the suffix
	// of a pod. In the suffix "-pgsql-0", it matches "-pgsql".
	wordsInSuffix = regexp.MustCompile(`^.*-(?:[a-z]{2}sql|https|smtps)`)
)

// NewApplication returns the application that a client belongs to.
func NewApplication(principal, clientID string) Application {
	if principal == AnonymousPrincipal {
		principal = ""
	}
	return Application{Name: ApplicationName(clientID), Principal: principal}
}

// NewGroup returns the application that a consumer group belongs to.
func NewGroup(id string) Application { return Application{Name: ApplicationName(id), IsGroup: true} }

// ApplicationName returns a client id without the suffix that identifies the instance. The result is always a prefix of
// the id.
func ApplicationName(clientID string) string {
	name := processSuffix.ReplaceAllString(clientID, "")
	name = hostSuffix.ReplaceAllString(name, "")
	suffix := numberedSuffix.FindString(name)
	words := wordsInSuffix.FindString(suffix)
	return strings.TrimSuffix(name, suffix) + words
}

// String returns the name to show to an operator, with the principal in parentheses. The result has no control characters.
func (a Application) String() string {
	if a == OtherApplications {
		return "(other applications)"
	}
	if a == UnknownProducers {
		return "(unidentified producers)"
	}
	if a.IsGroup {
		return "group " + shell.Name(a.Name)
	}
	if a.Principal == "" {
		return shell.Name(a.Name)
	}
	return shell.Name(a.Name) + " (" + shell.Name(a.Principal) + ")"
}

// Compare orders applications by name, and then by principal.
func (a Application) Compare(other Application) int {
	return cmp.Or(
		strings.Compare(a.Name, other.Name),
		strings.Compare(a.Principal, other.Principal),
		compareBools(a.IsGroup, other.IsGroup),
	)
}
