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
	smithyxml "github.com/aws/smithy-go/encoding/xml"
	smithyhttp "github.com/aws/smithy-go/transport/http"
)

// GetObject and PutObject bypass the SDK's middleware, which costs more CPU time than the rest of a small request.
// The SDK still resolves their endpoint and signs them, and their errors have its types.
// TestResponsesMatchSDK compares the two paths.

const (
	// unsignedPayload excludes the body from the signature, which would need its SHA-256. The checksum is signed.
	unsignedPayload = "UNSIGNED-PAYLOAD"
	// maxErrorBytes limits the part of a response's body that is read to find an error.
	maxErrorBytes = 64 << 10
	// placeholderKey is the key of the request from which resolveEndpoint takes the endpoint.
	placeholderKey = "k"
)

// endpoint is where the SDK sends a bucket's object requests, and how it signs them.
type endpoint struct {
	// base has a path to which a key can be appended.
	base url.URL
	// service is the signing name, s3 or s3express.
	service string
	// region is the signing region.
	region string
}

// resolveEndpoint has the SDK build a request, without any I/O, and takes the endpoint from that request. This applies all
// of the SDK's rules, such as those for directory buckets, FIPS and dual stack.
func (b *Bucket) resolveEndpoint(ctx context.Context) error {
	recorder := &endpointRecorder{}
	client := s3.NewFromConfig(b.config, b.configureClient, func(o *s3.Options) {
		o.Credentials = credentials.NewStaticCredentialsProvider("unused", "unused", "")
		o.ExpressCredentials = recorder
		o.HTTPSignerV4 = recorder
	})
	// The call always fails, at the latest in the recorder.
	_, err := client.HeadObject(ctx, &s3.HeadObjectInput{Bucket: &b.options.Bucket, Key: aws.String(placeholderKey)})
	if recorder.endpoint.service == "" {
		return fmt.Errorf("resolve the endpoint: %w", err)
	}
	b.endpoint = recorder.endpoint
	return nil
}

// endpointRecorder replaces the SDK's signer. It records the endpoint of a request, and aborts the request.
type endpointRecorder struct {
	endpoint endpoint
}

// Retrieve implements the SDK's s3.ExpressCredentialsProvider, so that the SDK creates no session.
func (*endpointRecorder) Retrieve(context.Context, string) (aws.Credentials, error) {
	return aws.Credentials{}, nil
}

// SignHTTP implements the SDK's s3.HTTPSignerV4.
func (e *endpointRecorder) SignHTTP(
	_ context.Context, _ aws.Credentials, r *http.Request, _, service, region string, _ time.Time, _ ...func(*v4.SignerOptions),
) error {
	e.endpoint = endpoint{
		base:    url.URL{Scheme: r.URL.Scheme, Host: r.URL.Host, Path: strings.TrimSuffix(r.URL.Path, placeholderKey)},
		service: service,
		region:  region,
	}
	return errors.New("the request must not be sent")
}

// All requests share these values, to save allocations.
var (
	userAgentHeader       = []string{"walbridge aws-sdk-go-v2/" + aws.SDKVersion}
	unsignedPayloadHeader = []string{unsignedPayload}
	// sessionSigning omits the header for IAM's session token, because a directory bucket's token has its own header.
	sessionSigning = []func(*v4.SignerOptions){func(o *v4.SignerOptions) { o.DisableSessionToken = true }}
)

// send signs and sends one object request, and returns the response if it reports success. It takes ownership of header.
// The caller must close the response's body.
func (b *Bucket) send(ctx context.Context, method, key string, header http.Header, body []byte) (*http.Response, error) {
	request, err := b.newSignedRequest(ctx, method, key, header, body)
	if err != nil {
		return nil, err
	}
	response, err := b.http.Transport.RoundTrip(request)
	if err != nil {
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return nil, &smithyhttp.RequestSendError{Err: fmt.Errorf("%s: %w", request.URL.Host, err)}
	}
	if err := checkResponse(method, response); err != nil {
		_ = response.Body.Close()
		return nil, err
	}
	return response, nil
}

func (b *Bucket) newSignedRequest(
	ctx context.Context, method, key string, header http.Header, body []byte,
) (*http.Request, error) {
	signingKeys, err := b.credentials.Retrieve(ctx)
	if err != nil {
		return nil, err
	}
	target := b.endpoint.base
	target.Path += key // A key needs no escaping; see backends.CheckName.
	header["User-Agent"] = userAgentHeader
	header["X-Amz-Content-Sha256"] = unsignedPayloadHeader

	request := &http.Request{Method: method, URL: &target, Header: header, ContentLength: int64(len(body))}
	request = request.WithContext(ctx)
	if len(body) > 0 {
		request.Body = io.NopCloser(bytes.NewReader(body))
		// GetBody lets net/http resend the request if the server has closed an idle connection.
		request.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	}

	var options []func(*v4.SignerOptions)
	if b.usesSessions {
		header["X-Amz-S3session-Token"] = []string{signingKeys.SessionToken}
		options = sessionSigning
	}
	err = b.clock.SignHTTP(ctx, signingKeys, request, unsignedPayload, b.endpoint.service, b.endpoint.region, time.Now(),
		options...)
	return request, err
}

// checkResponse returns the error that a response reports, or nil. It consumes the body unless that is an object's content.
//
// S3 can send the status 200 before it has stored an object, and then report a failure in the body. Like the SDK, this
// function treats such a response as if its status were 500.
func checkResponse(method string, response *http.Response) error {
	hasSuccessStatus := response.StatusCode >= 200 && response.StatusCode < 300
	if hasSuccessStatus && (method == http.MethodGet || response.ContentLength == 0) {
		return nil
	}
	body, err := io.ReadAll(io.LimitReader(response.Body, maxErrorBytes))
	if !hasSuccessStatus {
		return newResponseError(response, body)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errTruncated, err)
	}

	root, err := smithyxml.FetchRootElement(xml.NewDecoder(bytes.NewReader(body)))
	switch {
	case errors.Is(err, io.EOF): // The body has no XML element.
		return nil
	case err != nil:
		return &smithy.DeserializationError{Err: err}
	case strings.EqualFold(root.Name.Local, "Error"):
		response.StatusCode = http.StatusInternalServerError
		return newResponseError(response, body)
	default:
		return nil
	}
}

// newResponseError returns the error that the SDK would return for a failed response with this body. If the body is not an
// S3 error, the error code is derived from the status, such as BadRequest.
func newResponseError(response *http.Response, body []byte) error {
	var parsed struct{ Code, Message string }
	_ = xml.Unmarshal(body, &parsed)
	statusText := http.StatusText(response.StatusCode)
	statusCode := strings.ReplaceAll(statusText, " ", "")
	apiErr := &smithy.GenericAPIError{
		Code:    cmp.Or(parsed.Code, statusCode),
		Message: cmp.Or(parsed.Message, statusText),
	}
	return &awshttp.ResponseError{
		RequestID:     response.Header.Get("X-Amz-Request-Id"),
		ResponseError: &smithyhttp.ResponseError{Response: &smithyhttp.Response{Response: response}, Err: apiErr},
	}
}
