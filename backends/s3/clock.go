package s3

import (
	"context"
	"errors"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
)

// skewTolerance is the clock skew above which a rejected request is attributed to the skew. S3 tolerates 15
// minutes.
const skewTolerance = 4 * time.Minute

// clock signs requests with the server's time after a request was rejected for clock skew. The SDK also does that,
// but not for requests that are signed with a session.
type clock struct {
	signer *v4.Signer
	// ahead is the time.Duration by which the store's clock is ahead of this host's clock.
	ahead atomic.Int64
}

func newClock() *clock {
	// S3 is the only AWS service whose signature does not escape the path a second time.
	signer := v4.NewSigner(func(o *v4.SignerOptions) { o.DisableURIPathEscaping = true })
	return &clock{signer: signer}
}

// correction returns the duration that is added to this host's time in signatures.
func (c *clock) correction() time.Duration { return time.Duration(c.ahead.Load()) }

// SignHTTP implements the SDK's s3.HTTPSignerV4.
func (c *clock) SignHTTP(
	ctx context.Context, creds aws.Credentials, r *http.Request, payloadHash, service, region string, at time.Time,
	options ...func(*v4.SignerOptions),
) error {
	at = at.Add(c.correction())
	return c.signer.SignHTTP(ctx, creds, r, payloadHash, service, region, at, options...)
}

// correctSkew takes the store's time from the response to a rejected request, and reports whether the clock was the cause.
func (c *clock) correctSkew(err error) bool {
	rejection, hasResponse := errors.AsType[*awshttp.ResponseError](err)
	if !hasResponse || rejection.HTTPStatusCode() != http.StatusForbidden {
		return false
	}
	storeTime, err := http.ParseTime(rejection.Response.Header.Get("Date"))
	if err != nil {
		return false
	}
	ahead := time.Until(storeTime)
	uncorrected := ahead - c.correction()
	if uncorrected.Abs() < skewTolerance {
		return false
	}
	c.ahead.Store(int64(ahead))
	return true
}
