package s3

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	awsretry "github.com/aws/aws-sdk-go-v2/aws/retry"
	"github.com/aws/aws-sdk-go-v2/credentials/ec2rolecreds"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// minLifetime is the shortest lifetime that is assumed for new credentials. Clock skew can make valid credentials appear
// expired, so S3 has to decide.
const minLifetime = time.Minute

// credentialChain fetches credentials for a refresher from the SDK's default chain, and assumes Options.RoleARN with them.
// It is not safe for concurrent use.
type credentialChain struct {
	options Options
	config  aws.Config
	// accessKey is the ID of the last key without an expiry. It is kept to log the key's rotation.
	accessKey string
}

// fetch returns new credentials. The SDK reads the shared files only when it loads the configuration, so fetch loads the
// configuration again if the keys come from a profile. The SDK's other providers read their token files every time.
func (c *credentialChain) fetch(ctx context.Context) (grant, error) {
	if hasProfileKeys(c.config) {
		if err := c.reload(ctx); err != nil {
			return grant{}, fmt.Errorf("reload the shared credentials and config files: %w", err)
		}
	}
	provider := c.config.Credentials
	if cache, ok := provider.(*aws.CredentialsCache); ok {
		cache.Invalidate() // The cache would return the old credentials until they have almost expired.
	}
	if c.options.RoleARN != "" {
		provider = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c.config), c.options.RoleARN, c.configureRole)
	}
	credentials, err := provider.Retrieve(ctx)
	if err != nil {
		return grant{}, err
	}

	if credentials.CanExpire {
		lifetime := max(time.Until(credentials.Expires), minLifetime)
		return grant{Credentials: credentials, lifetime: lifetime}, nil
	}
	if c.accessKey != "" && c.accessKey != credentials.AccessKeyID {
		c.options.Logger.Info("bucket credentials reloaded", "bucket", c.options.Bucket,
			"access_key", credentials.AccessKeyID)
	}
	c.accessKey = credentials.AccessKeyID
	return grant{Credentials: credentials}, nil
}

func (c *credentialChain) configureRole(role *stscreds.AssumeRoleOptions) {
	role.RoleSessionName = "walbridge"
	if c.options.ExternalID != "" {
		role.ExternalID = &c.options.ExternalID
	}
}

// reload reads the shared configuration files again. It keeps the region, and after an error the previous keys.
func (c *credentialChain) reload(ctx context.Context) error {
	o := c.options
	o.Region = c.config.Region
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return err
	}
	if !hasProfileKeys(cfg) {
		// While a file is being rewritten, the chain would otherwise continue to the instance's role.
		return errors.New("the profile no longer has keys; to use another source of credentials, restart the daemon")
	}
	c.config = cfg
	return nil
}

// credentialSources returns the steps by which the SDK's chain obtains the credentials of cfg.
func credentialSources(cfg aws.Config) []aws.CredentialSource {
	provider, ok := cfg.Credentials.(aws.CredentialProviderSource)
	if !ok {
		return nil
	}
	return provider.ProviderSources()
}

// hasProfileKeys reports whether the credentials, or those that assume a role, are a profile's keys or the output of
// its credential_process.
func hasProfileKeys(cfg aws.Config) bool {
	sources := credentialSources(cfg)
	return slices.Contains(sources, aws.CredentialSourceProfile) ||
		slices.Contains(sources, aws.CredentialSourceProfileProcess)
}

// dependsOnInstanceRole reports whether the SDK's chain has reached its last resort, the role of the EC2 instance.
func dependsOnInstanceRole(cfg aws.Config) bool {
	return slices.Equal(credentialSources(cfg), []aws.CredentialSource{aws.CredentialSourceIMDS})
}

// newInstanceRoleProvider returns a provider that fetches the instance's role from the instance metadata service (IMDS).
//
// If IMDS is unreachable, as in most pods, the host has no credentials at all. The SDK's provider retries for longer than
// the daemon's timeouts, so the operator would see only a timeout. This provider retries only if IMDS has responded. It
// therefore fails within about a second, and its error has the remedy.
func newInstanceRoleProvider(cfg aws.Config) aws.CredentialsProvider {
	retryer := awsretry.NewStandard(func(o *awsretry.StandardOptions) {
		o.Retryables = []awsretry.IsErrorRetryable{awsretry.RetryableHTTPStatusCode{Codes: map[int]struct{}{
			http.StatusTooManyRequests:     {},
			http.StatusInternalServerError: {},
			http.StatusServiceUnavailable:  {},
		}}}
	})
	client := imds.NewFromConfig(cfg, func(o *imds.Options) {
		o.Retryer = retryer
		o.Logger = nil
	})
	role := ec2rolecreds.New(func(o *ec2rolecreds.Options) { o.Client = client })

	return aws.NewCredentialsCache(aws.CredentialsProviderFunc(func(ctx context.Context) (aws.Credentials, error) {
		credentials, err := role.Retrieve(ctx)
		if err != nil {
			return aws.Credentials{}, fmt.Errorf("%w (%w)", errNoCredentials, err)
		}
		return credentials, nil
	}))
}

var errNoCredentials = errors.New("no credentials in the environment, in the AWS profile or from the instance metadata. " +
	"On EKS, give the pod a service account with an IAM role. On EC2, attach an instance profile, and for a container " +
	"set the metadata hop limit to 2")
