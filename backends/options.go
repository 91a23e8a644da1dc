package backends

import "context"

// The options in this file travel in the context, so that they pass through decorators unchanged.

type (
	withoutRetriesKey struct{}
	uniqueNameKey     struct{}
	atomicWriteKey    struct{}
	onThrottledKey    struct{}
)

// WithoutRetries returns a context for a caller that hedges and retries its requests itself. A backend may then give
// one attempt all of the time, and report its failure at once. The backend still renews rejected credentials.
func WithoutRetries(parent context.Context) context.Context {
	return context.WithValue(parent, withoutRetriesKey{}, true)
}

// AllowsRetries reports whether ctx is not derived from [WithoutRetries].
func AllowsRetries(ctx context.Context) bool {
	return ctx.Value(withoutRetriesKey{}) == nil
}

// WithUniqueName returns a context for [Bucket.Create] with which the caller guarantees that no other Writer has used
// the object's name, or ever will. A backend may then omit the check for an existing object, if the check is slow. If
// the guarantee is broken, the backend either returns [ErrExists] or replaces the object.
//
// Do not use this option for an object whose creation decides a race, or that may be the only copy of its data.
func WithUniqueName(parent context.Context) context.Context {
	return context.WithValue(parent, uniqueNameKey{}, true)
}

// HasUniqueName reports whether ctx is derived from [WithUniqueName].
func HasUniqueName(ctx context.Context) bool {
	return ctx.Value(uniqueNameKey{}) != nil
}

// WithAtomicWrite returns a context for [Bucket.Create] with which the caller promises to append only once. The object must then be
// absent, empty or whole, even after a crash. S3, Azure and regional GCS buckets store every Append that way.
func WithAtomicWrite(parent context.Context) context.Context {
	return context.WithValue(parent, atomicWriteKey{}, true)
}

// IsAtomicWrite reports whether ctx is derived from [WithAtomicWrite].
func IsAtomicWrite(ctx context.Context) bool {
	return ctx.Value(atomicWriteKey{}) != nil
}

// OnThrottled returns a context with which a backend calls notify for each throttled request that it is going to repeat. The caller
// can then slow down before an operation fails. notify must be safe for concurrent use.
func OnThrottled(parent context.Context, notify func()) context.Context {
	return context.WithValue(parent, onThrottledKey{}, notify)
}

// NotifyThrottled calls the function of [OnThrottled], if ctx has one.
func NotifyThrottled(ctx context.Context) {
	if notify, ok := ctx.Value(onThrottledKey{}).(func()); ok {
		notify()
	}
}
