package s3

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends/internal/retry"
)

// createSession creates a session for the directory bucket; its credentials sign object requests.
func (b *Bucket) createSession(ctx context.Context) (grant, error) {
	base, err := b.base.Retrieve(ctx)
	if err != nil {
		return grant{}, err
	}
	in := &s3.CreateSessionInput{Bucket: &b.options.Bucket}
	out, err := b.client.CreateSession(ctx, in)
	if b.clock.correctSkew(err) {
		out, err = b.client.CreateSession(ctx, in)
	}
	if err != nil && retryClass(err, false) == retry.StaleCredentials {
		b.base.evict(base) // they have been rotated
	}
	if err != nil {
		return grant{}, classify(err)
	}
	c := out.Credentials
	if c == nil || c.AccessKeyId == nil || c.SecretAccessKey == nil || c.SessionToken == nil || c.Expiration == nil {
		return grant{}, errors.New("the response to CreateSession has no credentials")
	}
	// The expiry is in the store's time, so compare it with the response's date.
	now, ok := awsmiddleware.GetServerTime(out.ResultMetadata)
	if !ok {
		now = time.Now()
	}
	lifetime := c.Expiration.Sub(now)
	if lifetime <= 0 {
		return grant{}, fmt.Errorf("the session expired at %v, before it was made at %v", *c.Expiration, now)
	}
	return grant{lifetime: lifetime, Credentials: aws.Credentials{
		AccessKeyID: *c.AccessKeyId, SecretAccessKey: *c.SecretAccessKey, SessionToken: *c.SessionToken,
		Source: "CreateSession",
	}}, nil
}

// sessionProvider adapts a Bucket to the SDK's provider, which serves all buckets.
type sessionProvider Bucket

func (p *sessionProvider) Retrieve(ctx context.Context, _ string) (aws.Credentials, error) {
	return p.credentials.Retrieve(ctx)
}
