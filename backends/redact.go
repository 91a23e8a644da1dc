package backends

import (
	"net/url"
	"regexp"
	"strings"
)

const mask = "xxxxx"

// secretPattern captures a URL's password in group 1, or an AWS external ID or Azure SAS signature in group 2. It
// operates on text, because errors quote a URL with its original escaping, even if its query is invalid.
var secretPattern = regexp.MustCompile(`//[^:/?#]*:([^/?#]+)@|[?&;](?:external_id|sig)=([^&]+)`)

// RedactURL returns a bucket URL with its password, AWS external ID and Azure SAS signature masked.
func RedactURL(bucketURL string) string {
	if _, err := url.Parse(bucketURL); err != nil {
		return "(not a URL)"
	}
	return secretPattern.ReplaceAllStringFunc(bucketURL, func(match string) string {
		if strings.HasPrefix(match, "//") {
			return match[:strings.Index(match, ":")+1] + mask + "@"
		}
		return match[:strings.Index(match, "=")+1] + mask
	})
}

// RedactError wraps err so that its message omits the secrets in a bucket URL. It returns nil if err is nil.
func RedactError(err error, bucketURL string) error {
	if err == nil {
		return nil
	}
	if _, parseErr := url.Parse(bucketURL); parseErr != nil { // The parser's message can quote any part of a secret.
		return &redactedError{err, "invalid bucket URL: must be scheme://bucket/prefix, with special characters percent-encoded"}
	}
	text := err.Error()
	for _, groups := range secretPattern.FindAllStringSubmatch(bucketURL, -1) {
		secret := groups[1] + groups[2]
		text = strings.ReplaceAll(text, secret, mask)
		if decoded, decodeErr := url.QueryUnescape(secret); decodeErr == nil {
			text = strings.ReplaceAll(text, decoded, mask)
		}
	}
	return &redactedError{err, text}
}

// redactedError wraps an error and replaces its text.
type redactedError struct {
	err  error
	text string
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.err }
