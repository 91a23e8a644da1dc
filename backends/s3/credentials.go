package s3

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
)

// chain adapts the SDK's credentials chain to refresher. It is not safe for concurrent use.
type chain struct {
	options Options
	config  aws.Config
	// accessKey is the last key without an expiry, to log its rotation.
	accessKey string
}

// fetch returns new credentials. The SDK reads the shared files only when it loads the configuration, so fetch loads it
// again if the keys come from a profile. The SDK's other providers read their token files for every retrieval.
func (c *chain) fetch(ctx context.Context) (grant, error) {
	if hasProfileKeys(c.config) {
		if err := c.reload(ctx); err != nil {
			return grant{}, fmt.Errorf("reload the shared credentials and config files: %w", err)
		}
	}
	provider := c.config.Credentials
	if cache, ok := provider.(*aws.CredentialsCache); ok {
		cache.Invalidate() // It would return the old credentials until they have almost expired.
	}
	if c.options.RoleARN != "" {
		provider = stscreds.NewAssumeRoleProvider(sts.NewFromConfig(c.config), c.options.RoleARN,
			func(role *stscreds.AssumeRoleOptions) {
				role.RoleSessionName = "walbridge"
				if c.options.ExternalID != "" {
					role.ExternalID = &c.options.ExternalID
				}
			})
	}
	credentials, err := provider.Retrieve(ctx)
	if err != nil {
		return grant{}, err
	}
	if credentials.CanExpire {
		// Clock skew can make valid credentials appear expired, so leave the check to S3.
		return grant{credentials, max(time.Until(credentials.Expires), time.Minute)}, nil
	}
	if c.accessKey != "" && c.accessKey != credentials.AccessKeyID {
		c.options.Logger.Info("bucket credentials reloaded", "bucket", c.options.Bucket,
			"access_key", credentials.AccessKeyID)
	}
	c.accessKey = credentials.AccessKeyID
	return grant{Credentials: credentials}, nil
}

func (c *chain) reload(ctx context.Context) error {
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

// hasProfileKeys reports whether the credentials, or those that assume a role, are a profile's keys or the output of
// its credential_process.
func hasProfileKeys(cfg aws.Config) bool {
	provider, ok := cfg.Credentials.(aws.CredentialProviderSource)
	return ok && slices.ContainsFunc(provider.ProviderSources(), func(s aws.CredentialSource) bool {
		return s == aws.CredentialSourceProfile || s == aws.CredentialSourceProfileProcess
	})
}
