package backends

import (
	"net/url"
	"regexp"
	"strings"
)

const mask = "xxxxx"

// secretPattern captures a secret in one of its groups. It operates on text, because errors quote invalid URLs too.
var secretPattern = regexp.MustCompile(`(?i)` + strings.Join([]string{
	`(?:kms_key|role_arn|meta\.[\w-]+)=[^&#]*`, // not secret
	`(?:secret|key|sig|signature|token|password|credential|external_id)(?:=|: )([^&]+)`,
	`:(/?[^/?#][^?#]*)@`, // a password; an AWS secret key can contain slashes
	`#(.+)`,
}, "|"))

// Redact masks the passwords, secret parameters and fragment in a URL, a connection string or a setting. It is a
// heuristic, and may mask more than necessary.
func Redact(text string) string {
	return secretPattern.ReplaceAllStringFunc(text, func(match string) string {
		secret := strings.Join(secretPattern.FindStringSubmatch(match)[1:], "")
		if secret == "" {
			return match
		}
		at := strings.LastIndex(match, secret)
		return match[:at] + mask + match[at+len(secret):]
	})
}

// RedactURL is like [Redact], but hides all of a URL that cannot be parsed.
func RedactURL(bucketURL string) string {
	if _, err := url.Parse(bucketURL); err != nil {
		return "(not a URL)"
	}
	return Redact(bucketURL)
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
		secret := strings.Join(groups[1:], "")
		if secret == "" {
			continue
		}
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
