package backends

import (
	"net/url"
	"strings"
)

// RedactURL returns a bucket URL with its password and AWS external ID masked.
func RedactURL(bucketURL string) string {
	u, err := url.Parse(bucketURL)
	if err != nil {
		return "(not a URL)"
	}
	if q := u.Query(); q.Has("external_id") {
		q.Set("external_id", "xxxxx")
		u.RawQuery = q.Encode()
	}
	return u.Redacted()
}

// RedactError wraps err so that its message omits the secrets in a bucket URL. It returns nil if err is nil.
func RedactError(err error, bucketURL string) error {
	u, parseErr := url.Parse(bucketURL)
	if err == nil || parseErr != nil {
		return err
	}
	password, _ := u.User.Password()
	hidden := &redactedError{err: err, text: err.Error()}
	for _, secret := range []string{password, u.Query().Get("external_id")} {
		if secret != "" {
			hidden.text = strings.ReplaceAll(hidden.text, secret, "xxxxx")
		}
	}
	return hidden
}

// redactedError wraps an error and replaces its text.
type redactedError struct {
	err  error
	text string
}

func (e *redactedError) Error() string { return e.text }
func (e *redactedError) Unwrap() error { return e.err }
