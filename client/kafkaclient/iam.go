package kafkaclient

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	signer "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/config"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/credentials/stscreds"
	"github.com/aws/aws-sdk-go-v2/service/sts"
	"github.com/twmb/franz-go/pkg/sasl"
	saslaws "github.com/twmb/franz-go/pkg/sasl/aws"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
)

// This file implements Amazon MSK's IAM access control as AWS's login module does: https://github.com/aws/aws-msk-iam-auth.

const (
	iamMechanism = "AWS_MSK_IAM"
	iamPackage   = "software.amazon.msk.auth.iam."
	// iamOAuthHandler is the callback handler with which the mechanism OAUTHBEARER uses IAM.
	iamOAuthHandler = iamPackage + "IAMOAuthBearerLoginCallbackHandler"
	iamUserAgent    = "walbridge"
	// iamSessionName is the login module's default for awsRoleSessionName. A role's trust policy may require it.
	iamSessionName = "aws-msk-iam-auth"
	// globalSTSRegion is the region that serves the global endpoint of STS.
	globalSTSRegion = "us-east-1"
	// credentialsTimeout limits the search for credentials, including the request to assume a role.
	credentialsTimeout = 15 * time.Second
	// emptyPayloadHash is the SHA-256 hash of an empty request body.
	emptyPayloadHash = "e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855"
)

// iamIdentity is the AWS identity that the options of a login module select.
type iamIdentity struct {
	credentials aws.CredentialsProvider
	// region comes from the environment or from the profile, and may be empty.
	region string
}

// newIAMIdentity uses the first of these that is available: the profile awsProfileName, the role awsRoleArn, and the SDK's default
// credentials. Unlike the login module, it does not try the next of them after a failure, which would hide the cause.
func newIAMIdentity(login map[string]string) (iamIdentity, error) {
	if login["awsMskRegionProvider"] != "" {
		return iamIdentity{}, errors.New("the JAAS option awsMskRegionProvider is not supported; set AWS_REGION instead")
	}
	ctx, cancel := context.WithTimeout(context.Background(), credentialsTimeout)
	defer cancel()
	profile := login["awsProfileName"]
	sdk, err := config.LoadDefaultConfig(ctx, config.WithSharedConfigProfile(profile))
	if err != nil {
		return iamIdentity{}, fmt.Errorf("load the AWS configuration: %w", err)
	}
	identity := iamIdentity{credentials: sdk.Credentials, region: sdk.Region}
	if profile == "" && login["awsRoleArn"] != "" {
		identity.credentials = assumeRole(sdk, login)
	}
	return identity, nil
}

// assumeRole returns the credentials of the role awsRoleArn.
func assumeRole(sdk aws.Config, login map[string]string) aws.CredentialsProvider {
	client := sts.NewFromConfig(sdk, func(o *sts.Options) {
		o.Region = cmp.Or(login["awsStsRegion"], sdk.Region, globalSTSRegion)
		if login["awsShouldUseFips"] == "true" {
			o.EndpointOptions.UseFIPSEndpoint = aws.FIPSEndpointStateEnabled
		}
		key, secret := login["awsRoleAccessKeyId"], login["awsRoleSecretAccessKey"]
		if key != "" && secret != "" {
			o.Credentials = credentials.NewStaticCredentialsProvider(key, secret, login["awsRoleSessionToken"])
		}
	})
	role := stscreds.NewAssumeRoleProvider(client, login["awsRoleArn"], func(o *stscreds.AssumeRoleOptions) {
		o.RoleSessionName = cmp.Or(login["awsRoleSessionName"], iamSessionName)
		if login["awsRoleExternalId"] != "" {
			o.ExternalID = aws.String(login["awsRoleExternalId"])
		}
	})
	// A broker ends a session when its credentials expire, so a connection must not begin with credentials that are about to.
	return aws.NewCredentialsCache(role, func(o *aws.CredentialsCacheOptions) { o.ExpiryWindow = time.Minute })
}

func (i iamIdentity) retrieve(ctx context.Context) (aws.Credentials, error) {
	ctx, cancel := context.WithTimeout(ctx, credentialsTimeout)
	defer cancel()
	retrieved, err := i.credentials.Retrieve(ctx)
	if err != nil {
		// The cause is not wrapped, because the Kafka client would retry a network error as if a broker had returned it.
		return aws.Credentials{}, errors.New("no AWS credentials for IAM authentication; set AWS_PROFILE, or the JAAS option " +
			"awsProfileName or awsRoleArn: " + err.Error())
	}
	return retrieved, nil
}

// newIAMMechanism returns the mechanism AWS_MSK_IAM. It takes the region from each broker's host name, or else from AWS_REGION.
func newIAMMechanism(login map[string]string) (sasl.Mechanism, error) {
	identity, err := newIAMIdentity(login)
	if err != nil {
		return nil, err
	}
	return saslaws.ManagedStreamingIAM(func(ctx context.Context) (saslaws.Auth, error) {
		keys, keysErr := identity.retrieve(ctx)
		return saslaws.Auth{
			AccessKey:    keys.AccessKeyID,
			SecretKey:    keys.SecretAccessKey,
			SessionToken: keys.SessionToken,
			UserAgent:    iamUserAgent,
		}, keysErr
	}), nil
}

// newIAMOAuthMechanism returns the mechanism OAUTHBEARER with IAM.
func newIAMOAuthMechanism(login map[string]string) (sasl.Mechanism, error) {
	identity, err := newIAMIdentity(login)
	if err != nil {
		return nil, err
	}
	if identity.region == "" {
		return nil, errors.New("OAUTHBEARER with IAM needs the cluster's region; set AWS_REGION, or use sasl.mechanism=" + iamMechanism)
	}
	return oauth.Oauth(func(ctx context.Context) (oauth.Auth, error) {
		token, tokenErr := identity.newToken(ctx)
		return oauth.Auth{Token: token}, tokenErr
	}), nil
}

// newToken returns a bearer token, which is a presigned URL in Base64.
func (i iamIdentity) newToken(ctx context.Context) (string, error) {
	keys, err := i.retrieve(ctx)
	if err != nil {
		return "", err
	}
	unsigned := "https://kafka." + i.region + ".amazonaws.com/?Action=kafka-cluster%3AConnect&X-Amz-Expires=900"
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, unsigned, nil)
	if err != nil {
		return "", err
	}
	signed, _, err := signer.NewSigner().PresignHTTP(ctx, keys, request, emptyPayloadHash, "kafka-cluster", i.region, time.Now())
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString([]byte(signed + "&User-Agent=" + iamUserAgent)), nil
}

// usesIAMOAuth reports whether the settings select IAM for the mechanism OAUTHBEARER.
func (s *settings) usesIAMOAuth() bool {
	return s.get("sasl.login.callback.handler.class") == iamOAuthHandler
}
