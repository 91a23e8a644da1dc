package backends

import (
	"errors"
	"net/url"
	"regexp"
	"strings"
)

// mask replaces a secret.
const mask = "xxxxx"

// secretPattern matches the parts of a URL that can be secret. It operates on text, because errors quote invalid URLs too.
// Each alternative captures its secret in one group.
var secretPattern = regexp.MustCompile(`(?i)` + strings.Join([]string{
	// These parameters are not secret. They have no group, and only keep the next alternatives from matching.
	`(?:kms_key|role_arn|meta\.[\w-]+)=[^&#]*`,
	// The value of a parameter or a setting whose name suggests a secret.
	`(?:secret|key|sig|signature|token|password|credential|external_id)(?:=|: |` + encoded("3D") + `)([^&]+)`,
	// The password in user:password@host. It can contain slashes, as an AWS secret key does.
	`:(/?[^/?#][^?#]*)@`,
	// The same in a parameter that is percent-encoded.
	`(?::|` + encoded("3A") + `)([^?&]+)` + encoded("40"),
	// The fragment, which can be the rest of a secret that contains a #.
	`#(.+)`,
}, "|"))

// ErrPasswordInURL rejects a bucket URL for which [HasPassword] is true.
var ErrPasswordInURL = errors.New("a bucket's URL and its endpoint must not have a user and a password; use the cloud's credential chain")

var (
	passwordPattern = regexp.MustCompile(`(://[^/:?#]*:).*@`)
	// laterParameter can have an @ of its own, after the port of an endpoint.
	laterParameter = regexp.MustCompile(`&[a-z_]+(\.[^=&]*)?=[^&]*`)
)

// HasPassword reports whether a bucket URL, or its endpoint, has user:password@. It operates on text, because a parser takes a password
// with a delimiter for other parts of the URL, which errors then quote.
func HasPassword(bucketURL string) bool {
	return passwordPattern.MatchString(laterParameter.ReplaceAllStringFunc(bucketURL, func(parameter string) string {
		if strings.Contains(parameter, "endpoint=") {
			return parameter
		}
		return ""
	}))
}

// encoded matches a character that is percent-encoded once or more, as in the URL of an endpoint within a bucket's URL.
func encoded(hexadecimal string) string { return `%(?:25)*` + hexadecimal }

// capturedSecret returns the secret in a submatch of secretPattern, or "". At most one of its groups is not empty.
func capturedSecret(submatch []string) string {
	return strings.Join(submatch[1:], "")
}

// Redact masks the passwords, secret parameters and fragment in a URL, a connection string or a setting. It is a
// heuristic, and may mask more than necessary.
func Redact(text string) string {
	return secretPattern.ReplaceAllStringFunc(text, func(match string) string {
		secret := capturedSecret(secretPattern.FindStringSubmatch(match))
		if secret == "" {
			return match
		}
		start := strings.LastIndex(match, secret)
		end := start + len(secret)
		return match[:start] + mask + match[end:]
	})
}

// RedactURL is like [Redact], but hides all of a URL that cannot be parsed.
func RedactURL(bucketURL string) string {
	if _, err := url.Parse(bucketURL); err != nil {
		return "(not a URL)"
	}
	if HasPassword(bucketURL) {
		bucketURL = passwordPattern.ReplaceAllString(bucketURL, "${1}"+mask+"@")
	}
	return Redact(bucketURL)
}

// RedactError wraps err so that its message omits the secrets in a bucket URL. It returns nil if err is nil.
func RedactError(err error, bucketURL string) error {
	if err == nil {
		return nil
	}
	if _, parseErr := url.Parse(bucketURL); parseErr != nil {
		// The parser's message can quote any part of a secret, so replace all of it.
		const text = "invalid bucket URL: must be scheme://bucket/prefix, with special characters percent-encoded"
		return &redactedError{err: err, text: text}
	}
	text := err.Error()
	for _, submatch := range secretPattern.FindAllStringSubmatch(bucketURL, -1) {
		secret := capturedSecret(submatch)
		if secret == "" {
			continue
		}
		text = strings.ReplaceAll(text, secret, mask)
		if decoded, decodeErr := url.QueryUnescape(secret); decodeErr == nil {
			text = strings.ReplaceAll(text, decoded, mask)
		}
	}
	return &redactedError{err: err, text: text}
}

// redactedError wraps an error and replaces its text.
type redactedError struct {
	err  error
	text string
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.err }
