package backends

import "context"

type withoutRetriesKey struct{}

// WithoutRetries returns a context for a caller that hedges and retries its requests itself. A backend may then give
// one attempt all of the time, and report its failure at once. It still renews rejected credentials.
func WithoutRetries(parent context.Context) context.Context {
	return context.WithValue(parent, withoutRetriesKey{}, true)
}

// AllowsRetries reports whether ctx is not derived from [WithoutRetries].
func AllowsRetries(ctx context.Context) bool { return ctx.Value(withoutRetriesKey{}) == nil }
