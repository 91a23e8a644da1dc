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

// createSession creates a session for the directory bucket. The session's credentials sign object requests.
func (b *Bucket) createSession(ctx context.Context) (grant, error) {
	identity, err := b.identity.Retrieve(ctx)
	if err != nil {
		return grant{}, err
	}
	input := &s3.CreateSessionInput{Bucket: &b.options.Bucket}
	output, err := b.client.CreateSession(ctx, input)
	if b.clock.correctSkew(err) {
		output, err = b.client.CreateSession(ctx, input)
	}
	if err != nil {
		if retryClass(err) == retry.StaleCredentials {
			b.identity.evict(identity) // The host's keys have been rotated.
		}
		return grant{}, withSentinel(err)
	}
	return parseSession(output)
}

func parseSession(output *s3.CreateSessionOutput) (grant, error) {
	session := output.Credentials
	isComplete := session != nil && session.AccessKeyId != nil && session.SecretAccessKey != nil &&
		session.SessionToken != nil && session.Expiration != nil
	if !isComplete {
		return grant{}, errors.New("the response to CreateSession has no credentials")
	}
	// The expiry is in the store's time, so compare it with the response's date.
	created, hasDate := awsmiddleware.GetServerTime(output.ResultMetadata)
	if !hasDate {
		created = time.Now()
	}
	lifetime := session.Expiration.Sub(created)
	if lifetime <= 0 {
		return grant{}, fmt.Errorf("the session expired at %v, before it was created at %v", *session.Expiration, created)
	}
	credentials := aws.Credentials{
		AccessKeyID:     *session.AccessKeyId,
		SecretAccessKey: *session.SecretAccessKey,
		SessionToken:    *session.SessionToken,
		Source:          "CreateSession",
	}
	return grant{Credentials: credentials, lifetime: lifetime}, nil
}

// sessionProvider gives the SDK the session of a Bucket, in place of the SDK's own cache of sessions.
type sessionProvider struct {
	bucket *Bucket
}

// Retrieve implements the SDK's s3.ExpressCredentialsProvider.
func (p sessionProvider) Retrieve(ctx context.Context, _ string) (aws.Credentials, error) {
	return p.bucket.credentials.Retrieve(ctx)
}
