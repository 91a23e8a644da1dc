// Package ec2test is an in-process fake of the services that the route check of package s3 uses: the instance metadata
// service (IMDS), the EC2 API and DNS.
//
// The instance is in the zone use1-az4 and in vpc-1, whose default routes lead to NAT gateways. The route table of subnet-a
// also has a gateway endpoint for S3 Express, but none for S3 Standard. Other subnets use the main route table.
package ec2test

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"golang.org/x/net/dns/dnsmessage"
)

// State is the behavior of a Server. The zero value is an instance in subnet-a with all permissions.
type State struct {
	// Subnet is the instance's subnet. Default: subnet-a.
	Subnet string
	// DeniedAction is an EC2 action that fails with UnauthorizedOperation.
	DeniedAction string
	// Hangs makes IMDS and the EC2 API unresponsive.
	Hangs bool
	// Address is the address of every host name. Default: a public address that is reserved for documentation.
	Address netip.Addr
}

// Server is the fake. It is safe for concurrent use.
type Server struct {
	credentials aws.Credentials
	state       atomic.Pointer[State]
	requests    atomic.Int64
}

// Start starts a Server, and until the end of the test makes the SDK and net.DefaultResolver use it. It also replaces the
// host's AWS configuration with the given keys. The test must not be parallel.
func Start(t *testing.T, accessKey, secretKey string, state State) *Server {
	s := &Server{credentials: aws.Credentials{AccessKeyID: accessKey, SecretAccessKey: secretKey}}
	s.Set(state)
	server := httptest.NewServer(s)
	t.Cleanup(server.Close)
	missingFile := t.TempDir() + "/none"
	for key, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": accessKey, "AWS_SECRET_ACCESS_KEY": secretKey, "AWS_SESSION_TOKEN": "",
		"AWS_CONFIG_FILE": missingFile, "AWS_SHARED_CREDENTIALS_FILE": missingFile, "AWS_PROFILE": "",
		"AWS_REGION": "us-east-1", "AWS_ENDPOINT_URL": "", "AWS_ENDPOINT_URL_EC2": server.URL,
		"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": server.URL,
		"HTTPS_PROXY": "", "HTTP_PROXY": "", "https_proxy": "", "http_proxy": "",
	} {
		t.Setenv(key, value)
	}

	previous := current.Swap(s)
	t.Cleanup(func() { current.Store(previous) })
	return s
}

// current is the Server that responds to DNS queries. While it is nil, queries go to the host's name servers.
var current atomic.Pointer[Server]

// The resolver is replaced before any test runs, because an HTTP client may still be dialing, and so reading
// net.DefaultResolver, after its request has ended.
func init() {
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: dialDNS}
}

func dialDNS(ctx context.Context, network, address string) (net.Conn, error) {
	s := current.Load()
	if s == nil {
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	client, dns := net.Pipe()
	go s.answerDNS(dns)
	return client, nil
}

// Set replaces the behavior for later requests.
func (s *Server) Set(state State) { s.state.Store(&state) }

// Requests returns the number of requests to IMDS and the EC2 API so far.
func (s *Server) Requests() int64 { return s.requests.Load() }

// answerDNS answers one query, which is framed as in DNS over TCP.
func (s *Server) answerDNS(conn net.Conn) {
	defer conn.Close()
	var length uint16
	if binary.Read(conn, binary.BigEndian, &length) != nil {
		return
	}
	query := make([]byte, length)
	var message dnsmessage.Message
	if _, err := io.ReadFull(conn, query); err != nil || message.Unpack(query) != nil {
		return
	}
	address := cmp.Or(s.state.Load().Address, netip.MustParseAddr("198.51.100.7"))
	message.Response = true
	message.Answers = []dnsmessage.Resource{{
		Header: dnsmessage.ResourceHeader{Name: message.Questions[0].Name, Class: dnsmessage.ClassINET},
		Body:   &dnsmessage.AResource{A: address.As4()},
	}}
	response, _ := message.Pack()
	_, _ = conn.Write(append(binary.BigEndian.AppendUint16(nil, uint16(len(response))), response...))
}

// routeTablePages are the responses to DescribeRouteTables, by the request's NextToken.
var routeTablePages = map[string]string{
	"": `<routeTableSet><item><routeTableId>rtb-main</routeTableId>
		<routeSet><item><destinationCidrBlock>0.0.0.0/0</destinationCidrBlock><natGatewayId>nat-1</natGatewayId>
			<state>active</state></item></routeSet>
		<associationSet><item><routeTableId>rtb-main</routeTableId><main>true</main></item></associationSet>
		</item></routeTableSet><nextToken>2</nextToken>`,
	"2": `<routeTableSet><item><routeTableId>rtb-a</routeTableId><routeSet>
		<item><destinationCidrBlock>0.0.0.0/0</destinationCidrBlock><natGatewayId>nat-2</natGatewayId>
			<state>active</state></item>
		<item><destinationPrefixListId>pl-s3express</destinationPrefixListId><gatewayId>vpce-1</gatewayId>
			<state>active</state></item></routeSet>
		<associationSet><item><subnetId>subnet-a</subnetId><main>false</main></item></associationSet>
		</item></routeTableSet>`,
}

// ServeHTTP implements http.Handler, for both IMDS and the EC2 API.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	s.requests.Add(1)
	state := s.state.Load()
	body, _ := io.ReadAll(r.Body)
	const nic = "/latest/meta-data/network/interfaces/macs/0e:01"
	value, isMetadata := map[string]string{
		"/latest/api/token": "token", "/latest/meta-data/mac": "0e:01",
		"/latest/meta-data/placement/region": "us-east-1", "/latest/meta-data/placement/availability-zone-id": "use1-az4",
		nic + "/vpc-id": "vpc-1", nic + "/subnet-id": cmp.Or(state.Subnet, "subnet-a"),
	}[r.URL.Path]
	switch {
	case state.Hangs:
		<-r.Context().Done()
	case isMetadata:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, value)
	case !s.isSigned(r, body):
		w.WriteHeader(http.StatusUnauthorized)
	default:
		form, _ := url.ParseQuery(string(body))
		serveAction(w, form, state.DeniedAction)
	}
}

func serveAction(w http.ResponseWriter, form url.Values, deniedAction string) {
	action := form.Get("Action")
	filter := form.Get("Filter.1.Name") + "=" + form.Get("Filter.1.Value.1")
	service, isPrefixList := strings.CutPrefix(filter, "prefix-list-name=com.amazonaws.us-east-1.")
	respond := func(items string) {
		fmt.Fprintf(w, `<%sResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">%s</%[1]sResponse>`, action, items)
	}
	switch {
	case action == deniedAction:
		w.WriteHeader(http.StatusForbidden)
		fmt.Fprint(w, `<Response><Errors><Error><Code>UnauthorizedOperation</Code></Error></Errors></Response>`)
	case action == "DescribeRouteTables" && filter == "vpc-id=vpc-1":
		respond(routeTablePages[form.Get("NextToken")])
	case action == "DescribeManagedPrefixLists" && isPrefixList:
		respond("<prefixListSet><item><prefixListId>pl-" + service + "</prefixListId></item></prefixListSet>")
	default:
		w.WriteHeader(http.StatusBadRequest)
	}
}

func (s *Server) isSigned(r *http.Request, body []byte) bool {
	signedAt, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	expected := r.Clone(r.Context())
	expected.Header = http.Header{"Content-Type": r.Header["Content-Type"]}
	bodyHash := fmt.Sprintf("%x", sha256.Sum256(body))
	err := v4.NewSigner().SignHTTP(r.Context(), s.credentials, expected, bodyHash, "ec2", "us-east-1", signedAt)
	return err == nil && expected.Header.Get("Authorization") == r.Header.Get("Authorization")
}
