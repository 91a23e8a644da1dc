package s3

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsmiddleware "github.com/aws/aws-sdk-go-v2/aws/middleware"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/sts"

	"github.com/walbridge/walbridge/backends"
)

// clockWarning is the clock difference that is worth a warning; the store rejects requests above 15 minutes.
const clockWarning = 30 * time.Second

// stepTimeout ends the retries of a failing request. The longest step sends 20 requests.
const stepTimeout = 10 * time.Second

// Diagnose checks a zone: identity, region, clocks, permissions, storage semantics, latencies, and
// bucket rules that delete or keep the wrong objects. retention is how long objects must live; 0 means unknown. It
// writes a few small objects below <prefix>/doctor and deletes them. If ctx is done, it returns early with its
// findings so far.
func Diagnose(ctx context.Context, o Options, retention time.Duration) []backends.Finding {
	d := &diagnosis{ctx: ctx, retention: retention}
	b, err := newBucket(ctx, o)
	if err != nil {
		d.add(backends.Problem, "configuration", "%v", err)
		return d.findings
	}
	defer b.Close()
	d.b = b
	for _, step := range []func() (more bool){d.identity, d.checkLocation, d.session, d.objects, d.rules} {
		var cancel context.CancelFunc
		d.ctx, cancel = context.WithTimeout(ctx, stepTimeout)
		more := step()
		if cancel(); !more {
			break
		}
	}
	return d.findings
}

// diagnosis collects findings. Each step reports whether to continue.
type diagnosis struct {
	ctx       context.Context
	b         *Bucket
	retention time.Duration
	findings  []backends.Finding
}

func (d *diagnosis) add(s backends.Verdict, check, format string, args ...any) {
	detail := fmt.Sprintf(format, args...)
	d.findings = append(d.findings, backends.Finding{Verdict: s, Check: check, Detail: detail})
}

// identity reports the caller identity from STS, which needs no permission. S3-compatible servers lack the call.
func (d *diagnosis) identity() bool {
	c, err := d.b.base.Retrieve(d.ctx)
	if err != nil {
		d.add(backends.Problem, "identity", "no credentials in the environment, the profile, or from the host: %v", err)
		return false
	}
	who := fmt.Sprintf("access key %s from %s", c.AccessKeyID, c.Source)
	if d.b.options.Endpoint == "" {
		service := sts.NewFromConfig(d.b.config, func(o *sts.Options) { o.Credentials = d.b.base })
		out, err := service.GetCallerIdentity(d.ctx, &sts.GetCallerIdentityInput{})
		if err != nil {
			who += fmt.Sprintf(" (GetCallerIdentity failed: %v)", err)
		} else {
			who += ", " + aws.ToString(out.Arn)
		}
	}
	d.add(backends.OK, "identity", "%s", who)
	return true
}

// checkLocation reports the bucket's kind and location, and compares the clocks.
func (d *diagnosis) checkLocation() bool {
	kind := "a regional general purpose bucket"
	if id := d.b.options.ZoneID(); id != "" {
		kind = "S3 Express One Zone in zone " + id
	} else if d.b.options.Endpoint != "" {
		kind = "an S3 server at " + d.b.options.Endpoint
	}
	d.add(backends.OK, "bucket", "%s, %s, region %s", d.b.options.Bucket, kind, d.b.config.Region)
	if d.b.express {
		return true // the session step reports everything else
	}
	return d.head()
}

// head sends a HeadBucket request.
func (d *diagnosis) head() bool {
	var out *s3.HeadBucketOutput
	err := d.b.do(d.ctx, func(ctx context.Context) (err error) {
		out, err = d.b.client.HeadBucket(ctx, &s3.HeadBucketInput{Bucket: &d.b.options.Bucket})
		return err
	})
	d.clocks(out)
	switch region := redirectRegion(err); {
	case region != "" && region != d.b.config.Region:
		d.add(backends.Problem, "region", "the bucket is in %s, but the URL specifies %s", region, d.b.config.Region)
	case errors.Is(err, backends.ErrNotFound):
		d.add(backends.Problem, "bucket", "there is no bucket %s in region %s", d.b.options.Bucket, d.b.config.Region)
	case errors.Is(err, backends.ErrDenied):
		d.denied("reach the bucket", listAction, err)
	case err != nil:
		d.add(backends.Problem, "bucket", "not reachable: %v", err)
	default:
		return true
	}
	return false
}

// clocks compares the clocks, using the correction learned from a rejected request or the response's date.
func (d *diagnosis) clocks(out *s3.HeadBucketOutput) {
	ahead := time.Duration(d.b.clock.ahead.Load())
	if out != nil {
		theirs, ok := awsmiddleware.GetServerTime(out.ResultMetadata)
		ours, ok2 := awsmiddleware.GetResponseAt(out.ResultMetadata)
		if ok && ok2 {
			ahead = theirs.Sub(ours)
		}
	}
	switch {
	case ahead.Abs() > skewTolerance:
		d.add(backends.Problem, "clock", "the store's clock is %v ahead of this host's: set up NTP", ahead.Round(time.Second))
	case ahead.Abs() > clockWarning:
		d.add(backends.Warning, "clock", "the store's clock is %v ahead of this host's: set up NTP", ahead.Round(time.Second))
	case out == nil && ahead == 0:
		d.add(backends.Skipped, "clock", "not checked: no request to the store has succeeded")
	default:
		d.add(backends.OK, "clock", "within %v of the store's", clockWarning)
	}
}

// session creates the session of a directory bucket, which all object requests need.
func (d *diagnosis) session() bool {
	if !d.b.express {
		return true
	}
	start := time.Now()
	_, err := d.b.credentials.Retrieve(d.ctx)
	switch {
	case errors.Is(err, backends.ErrDenied):
		d.denied("create a session", sessionAction, err)
		return false
	case err != nil:
		d.add(backends.Problem, "session", "%v", err)
		return false
	}
	d.add(backends.OK, "session", "created in %v", time.Since(start).Round(time.Millisecond))
	return d.head()
}

// IAM actions.
const (
	sessionAction   = "s3express:CreateSession"
	putAction       = "s3:PutObject"
	getAction       = "s3:GetObject"
	listAction      = "s3:ListBucket"
	deleteAction    = "s3:DeleteObject"
	lifecycleAction = "s3:GetLifecycleConfiguration"
	versionAction   = "s3:GetBucketVersioning"
)

// denied reports a missing permission. A directory bucket has one permission for all object requests.
func (d *diagnosis) denied(to, action string, err error) {
	if d.b.express {
		action = sessionAction + " in mode ReadWrite"
	}
	d.add(backends.Problem, "permission", "%s is missing, to %s: %v", action, to, err)
}
