// Package human formats amounts and lists for people to read.
package human

import (
	"fmt"
	"math"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/language"
	"golang.org/x/text/message"
)

// WholeNumber rounds a number, and formats it with commas between the thousands.
func WholeNumber(number float64) string {
	return message.NewPrinter(language.English).Sprintf("%.0f", number)
}

// Count formats a number with a noun whose plural adds an s, as in "1 partition" and "2 partitions".
func Count[N int | int32 | int64](n N, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Dollars formats an amount of money. It shows cents only for an amount below $10 that is not zero.
func Dollars(amount float64) string {
	switch {
	case amount <= -0.005:
		return "-" + Dollars(-amount)
	case amount < 1e-6: // This absorbs the rounding errors of sums.
		return "$0"
	case amount < 0.005:
		return "<$0.01"
	case amount < 10:
		return fmt.Sprintf("$%.2f", amount)
	}
	return "$" + WholeNumber(amount)
}

// Bytes formats a size in KB, MB or GB, which are powers of 1,000.
func Bytes(bytes float64) string {
	switch {
	case math.Round(bytes/1e3) < 1000:
		return fmt.Sprintf("%.0f KB", bytes/1e3)
	case bytes < 1e9:
		return fmt.Sprintf("%.1f MB", bytes/1e6)
	}
	return fmt.Sprintf("%.1f GB", bytes/1e9)
}

// List joins names for use in a sentence. It shortens a long list, as in "a, b, c, d, e and 3 more".
func List(names []string) string { return ListUpTo(5, names) }

// ListUpTo is like [List], but shortens a list to the given number of names, which must be positive. It never omits just one name.
func ListUpTo(limit int, names []string) string {
	if len(names) <= limit+1 {
		return strings.Join(names, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(names[:limit], ", "), len(names)-limit)
}

var (
	// requestIDs matches the part of an error from S3 that differs between requests.
	requestIDs = regexp.MustCompile(`(RequestID|HostID): [^,]*, `)
	// responseStatus matches the AWS SDK's words for a response's status, which the error code follows.
	responseStatus = regexp.MustCompile(`(?:\w+, )?https response error StatusCode: `)
	// zoneErrors matches the end of a quorum's error, which lists each zone's error. Its first group is the first zone's error.
	zoneErrors = regexp.MustCompile(` \((zone .*?)(; zone .*)?\)$`)
)

// WithoutRequestIDs removes the ids of S3 requests from an error's text, so that errors with the same cause are equal.
func WithoutRequestIDs(text string) string { return requestIDs.ReplaceAllString(text, "") }

// ShortError shortens a chain of wrapped errors. It keeps the first part, the last part, and each explanation between them once.
// A part of fewer than four words is no explanation, but names an operation and its object. Of the errors of several zones,
// it keeps the first.
func ShortError(chain string) string {
	const minExplanationWords = 4
	chain = zoneErrors.ReplaceAllString(WithoutRequestIDs(chain), ": $1")
	chain = responseStatus.ReplaceAllString(chain, "HTTP status ")
	parts := strings.Split(chain, ": ")
	var kept []string
	for i, part := range parts {
		isWanted := i == 0 || i == len(parts)-1 || len(strings.Fields(part)) >= minExplanationWords
		if isWanted && !slices.Contains(kept, part) {
			kept = append(kept, part)
		}
	}
	return strings.Join(kept, ": ")
}
