package s3

import (
	"errors"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/internal/objstore"
)

// rules checks bucket rules that delete or keep objects. This needs permissions that the daemon does not need, so
// missing ones are not a problem.
func (d *diagnosis) rules() bool {
	d.lifecycle()
	if !d.b.express { // a directory bucket has no versions
		d.versioning()
	}
	return true
}

func (d *diagnosis) lifecycle() {
	out, err := d.b.client.GetBucketLifecycleConfiguration(d.ctx,
		&s3.GetBucketLifecycleConfigurationInput{Bucket: &d.b.options.Bucket})
	switch {
	case code(err) == "NoSuchLifecycleConfiguration":
		d.add(backends.OK, "lifecycle", "the bucket has no rules")
		return
	case err != nil:
		d.notChecked("lifecycle", lifecycleAction, err)
		return
	}
	before := len(d.findings)
	for _, rule := range out.Rules {
		if rule.Status == types.ExpirationStatusEnabled && objstore.Overlaps(d.b.options.Prefix, rulePrefix(rule)) {
			d.rule(rule)
		}
	}
	if len(d.findings) == before {
		d.add(backends.OK, "lifecycle", "no rule touches objects")
	}
}

func (d *diagnosis) rule(rule types.LifecycleRule) {
	id := aws.ToString(rule.ID)
	if e := rule.Expiration; e != nil && e.Date != nil {
		d.add(backends.Problem, "lifecycle", "rule %q deletes everything at %v: remove it", id, *e.Date)
	} else if e != nil && e.Days != nil {
		if age := time.Duration(*e.Days) * 24 * time.Hour; age < d.retention {
			d.add(backends.Problem, "lifecycle", "rule %q deletes objects after %v, but retention is %v: remove it", id, age, d.retention)
		} else {
			d.add(backends.Warning, "lifecycle", "rule %q deletes objects after %v, including RF=1 data that may be the only copy: "+
				"remove it to avoid data loss; the daemon's GC deletes expired objects", id, age)
		}
	}
	if len(rule.Transitions) > 0 {
		d.add(backends.Problem, "lifecycle", "rule %q moves objects to another storage class, which has slow reads: "+
			"remove it", id)
	}
}

// rulePrefix returns the prefix of a rule, which can be in three places.
func rulePrefix(rule types.LifecycleRule) string {
	switch f := rule.Filter; {
	case f != nil && f.Prefix != nil:
		return *f.Prefix
	case f != nil && f.And != nil:
		return aws.ToString(f.And.Prefix)
	}
	//lint:ignore SA1019 old rules still have it
	return aws.ToString(rule.Prefix) //nolint:staticcheck // Existing rules still use the deprecated field.
}

func (d *diagnosis) versioning() {
	out, err := d.b.client.GetBucketVersioning(d.ctx, &s3.GetBucketVersioningInput{Bucket: &d.b.options.Bucket})
	switch {
	case err != nil:
		d.notChecked("versioning", versionAction, err)
	case out.Status == types.BucketVersioningStatusEnabled:
		d.add(backends.Warning, "versioning", "enabled: deleted objects are retained and billed; "+
			"suspend it, or expire noncurrent versions after a day")
	default:
		d.add(backends.OK, "versioning", "disabled")
	}
}

// notChecked reports a check that was not possible.
func (d *diagnosis) notChecked(check, action string, err error) {
	if errors.Is(classify(err), backends.ErrDenied) {
		d.add(backends.Skipped, check, "not checked: requires %s", action)
		return
	}
	d.add(backends.Skipped, check, "not checked: %v", err)
}
