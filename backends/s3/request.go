package s3

import (
	"bytes"
	"cmp"
	"context"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/credentials"
	"github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/smithy-go"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// GetObject and PutObject bypass the SDK's middleware, which costs more CPU time than the rest of a small request (ADR 6).
// The SDK still resolves their endpoint and signs them, and their errors have its types.

// unsignedPayload excludes the body from the signature, which would need its SHA-256. The checksum is signed.
const unsignedPayload = "UNSIGNED-PAYLOAD"

// endpoint is where the SDK sends a bucket's object requests, and how it signs them.
type endpoint struct {
	// base has a path to which a key can be appended.
	base            url.URL
	service, region string
}

// resolveEndpoint has the SDK build a request, without any I/O, and takes the endpoint from it. That applies all of the
// SDK's rules, such as those for directory buckets, FIPS and dual stack.
func (b *Bucket) resolveEndpoint(ctx context.Context) error {
	client := s3.NewFromConfig(b.config, b.clientOptions, func(o *s3.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider("unused", "unused", "")
		o.ExpressCredentials, o.HTTPSignerV4 = &b.endpoint, &b.endpoint
	})
	_, err := client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: aws.String("k")})
	if b.endpoint.service == "" {
		return fmt.Errorf("resolve the endpoint: %w", err)
	}
	return nil
}

// Retrieve implements the SDK's s3.ExpressCredentialsProvider for resolveEndpoint.
func (*endpoint) Retrieve(context.Context, string) (aws.Credentials, error) {
	return aws.Credentials{}, nil
}

// SignHTTP implements the SDK's s3.HTTPSignerV4 for resolveEndpoint.
func (e *endpoint) SignHTTP(
	_ context.Context, _ aws.Credentials, r *http.Request, _, service, region string, _ time.Time, _ ...func(*v4.SignerOptions),
) error {
	*e = endpoint{url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Path: strings.TrimSuffix(r.URL.Path, "k")}, service, region}
	return errors.New("the request must not be sent")
}

var (
	userAgent       = []string{"walbridge aws-sdk-go-v2/" + aws.SDKVersion}
	unsignedHeader  = []string{unsignedPayload}
	withoutIAMToken = func(o *v4.SignerOptions) { o.DisableSessionToken = true }
)

// send signs and sends one object request. It takes ownership of header. The caller must close the response's body.
func (b *Bucket) send(ctx context.Context, method, key string, header http.Header, body []byte) (*http.Response, error) {
	signing, err := b.credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	target := b.endpoint.base
	target.Path += key // A key needs no escaping; see backends.CheckName.
	header["User-Agent"], header["X-Amz-Content-Sha256"] = userAgent, unsignedHeader
	r := (&http.Request{Method: method, URL: &target, Header: header, ContentLength: int64(len(body))}).WithContext(ctx)
	if len(body) > 0 {
		r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
		r.Body = io.NopCloser(bytes.NewReader(body))
	}
	var options []func(*v4.SignerOptions)
	if b.express {
		header["X-Amz-S3session-Token"], options = []string{signing.SessionToken}, append(options, withoutIAMToken)
	}
	err = b.clock.SignHTTP(ctx, signing, r, unsignedPayload, b.endpoint.service, b.endpoint.region, time.Now(), options...)
	if err != nil {
		return nil, err
	}
	response, err := b.http.Transport.RoundTrip(r)
	if err != nil {
		return nil, &smithyhttp.RequestSendError{Err: fmt.Errorf("%s: %w", target.Host, cmp.Or(ctx.Err(), err))}
	}
	if response.StatusCode/100 != 2 {
		defer response.Body.Close()
		return nil, parseError(response)
	}
	return response, nil
}

// parseError returns the error in a response. Without an S3 error in the body, the code is the status text.
func parseError(r *http.Response) error {
	const maxBytes = 64 << 10
	var body struct{ Code, Message string }
	text, _ := io.ReadAll(io.LimitReader(r.Body, maxBytes))
	_ = xml.Unmarshal(text, &body)
	statusText := http.StatusText(r.StatusCode)
	return &awshttp.ResponseError{RequestID: r.Header.Get("X-Amz-Request-Id"), ResponseError: &smithyhttp.ResponseError{
		Response: &smithyhttp.Response{Response: r},
		Err: &smithy.GenericAPIError{
			Code: cmp.Or(body.Code, strings.ReplaceAll(statusText, " ", "")), Message: cmp.Or(body.Message, statusText),
		},
	}}
}
