package s3

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"io"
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
	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

var publicAddress = netip.MustParseAddr("198.51.100.7")

func TestEvaluatePath(t *testing.T) {
	const anywhere = "0.0.0.0/0"
	nat, endpoint := route{CIDR: anywhere, NATGateway: "nat-1"}, route{PrefixList: "pl-s3", Gateway: "vpce-1"}
	for name, c := range map[string]struct {
		routes  []route
		verdict backends.Verdict
		detail  string
	}{
		"gateway endpoint": {[]route{nat, endpoint}, backends.OK, "through vpce-1, a gateway endpoint"},
		"NAT gateway":      {[]route{nat}, backends.Problem, "through nat-1"},
		"endpoint of another service": {
			[]route{nat, {PrefixList: "pl-dynamodb", Gateway: "vpce-2"}}, backends.Problem, "through nat-1",
		},
		"deleted endpoint": {
			[]route{{PrefixList: "pl-s3", Gateway: "vpce-1", State: "blackhole"}, nat},
			backends.Problem, "through nat-1",
		},
		"transit gateway":  {[]route{{CIDR: anywhere, TransitGateway: "tgw-1"}}, backends.Problem, "through tgw-1"},
		"internet gateway": {[]route{{CIDR: anywhere, Gateway: "igw-1"}}, backends.OK, "through igw-1"},
		"longest prefix": {
			[]route{{CIDR: "198.51.100.0/24", NATGateway: "nat-2"}, {CIDR: anywhere, Gateway: "igw-1"}},
			backends.Problem, "through nat-2",
		},
		"firewall":     {[]route{{CIDR: anywhere, Gateway: "vpce-3"}}, backends.Warning, "not a gateway endpoint"},
		"NAT instance": {[]route{{CIDR: anywhere, NetworkInterface: "eni-1"}}, backends.Warning, "through eni-1"},
		"isolated":     {[]route{{CIDR: "10.0.0.0/16", Gateway: "local"}}, backends.Warning, "no route"},
	} {
		t.Run(name, func(t *testing.T) {
			p := networkPath{prefixListID: "pl-s3", address: publicAddress}
			for _, r := range c.routes {
				r.State = cmp.Or(r.State, "active")
				p.table.Routes = append(p.table.Routes, r)
			}
			f := p.evaluate()
			require.Equal(t, c.verdict, f.Verdict, f.Detail)
			require.Contains(t, f.Detail, c.detail)
			require.Equal(t, c.verdict == backends.OK, f.Remedy == "")
		})
	}
}

// routeTablePages are a VPC whose main table has no endpoint. The table of subnet-a has one only for S3 Express.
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

// fakeEC2 serves the instance metadata and the EC2 API.
type fakeEC2 struct {
	subnet, deniedAction string
	hangs                bool
	requests             atomic.Int64
}

func (f *fakeEC2) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	f.requests.Add(1)
	const nic = "/latest/meta-data/network/interfaces/macs/0e:01"
	value, isMetadata := map[string]string{
		"/latest/api/token": "token", "/latest/meta-data/mac": "0e:01",
		"/latest/meta-data/placement/region": "us-east-1", "/latest/meta-data/placement/availability-zone-id": "use1-az4",
		nic + "/vpc-id": "vpc-1", nic + "/subnet-id": cmp.Or(f.subnet, "subnet-a"),
	}[r.URL.Path]
	body, _ := io.ReadAll(r.Body)
	form, _ := url.ParseQuery(string(body))
	action, filter := form.Get("Action"), form.Get("Filter.1.Name")+"="+form.Get("Filter.1.Value.1")
	service, isPrefixList := strings.CutPrefix(filter, "prefix-list-name=com.amazonaws.us-east-1.")
	respond := func(items string) {
		fmt.Fprintf(w, `<%sResponse xmlns="http://ec2.amazonaws.com/doc/2016-11-15/">%s</%[1]sResponse>`, action, items)
	}
	switch {
	case f.hangs:
		<-r.Context().Done()
	case isMetadata:
		w.Header().Set("X-Aws-Ec2-Metadata-Token-Ttl-Seconds", "60")
		fmt.Fprint(w, value)
	case !isSigned(r, body):
		w.WriteHeader(http.StatusUnauthorized)
	case action == f.deniedAction:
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

func isSigned(r *http.Request, body []byte) bool {
	at, _ := time.Parse("20060102T150405Z", r.Header.Get("X-Amz-Date"))
	again := r.Clone(r.Context())
	again.Header = http.Header{"Content-Type": r.Header["Content-Type"]}
	err := v4.NewSigner().SignHTTP(r.Context(), aws.Credentials{AccessKeyID: "HOST", SecretAccessKey: "secret"}, again,
		fmt.Sprintf("%x", sha256.Sum256(body)), "ec2", "us-east-1", at)
	return err == nil && again.Header.Get("Authorization") == r.Header.Get("Authorization")
}

func TestDiagnoseRoute(t *testing.T) {
	const express = "s3://wal--use1-az4--x-s3"
	for name, c := range map[string]struct {
		url, envEndpoint string
		ec2              *fakeEC2
		address          netip.Addr
		verdict          backends.Verdict
		want             string // part of "detail; remedy"
	}{
		"S3 Express": {
			url: express, want: "subnet-a (rtb-a) reaches com.amazonaws.us-east-1.s3express through vpce-1",
		},
		"uses the host's credentials": {url: express + "?role_arn=arn:aws:iam::1:role/r", want: "through vpce-1"},
		"S3 Standard needs its own endpoint": {
			url: "s3://wal", verdict: backends.Problem,
			want: "create a gateway endpoint for com.amazonaws.us-east-1.s3 in vpc-1, and associate it with rtb-a",
		},
		"explicit AWS endpoint": {
			url: "s3://wal?endpoint=https://s3.us-east-1.amazonaws.com", verdict: backends.Problem,
			want: "through nat-2",
		},
		"main route table": {
			url: express, ec2: &fakeEC2{subnet: "subnet-b"}, verdict: backends.Problem, want: "subnet-b (rtb-main)",
		},
		"interface endpoint": {
			url: "s3://wal", address: netip.MustParseAddr("10.0.0.5"), verdict: backends.Warning,
			want: "interface endpoint",
		},
		"other AZ":     {url: "s3://wal--use1-az5--x-s3", verdict: backends.Problem, want: "this host is in use1-az4"},
		"other region": {url: "s3://wal?region=eu-west-1", verdict: backends.Warning, want: "do not cross regions"},
		"route tables denied": {
			url: express, ec2: &fakeEC2{deniedAction: "DescribeRouteTables"}, verdict: backends.Warning,
			want: "not checked: ec2:DescribeRouteTables: UnauthorizedOperation",
		},
		"prefix lists denied": {
			url: express, ec2: &fakeEC2{deniedAction: "DescribeManagedPrefixLists"}, verdict: backends.Warning,
			want: "not checked: ec2:DescribeManagedPrefixLists: UnauthorizedOperation",
		},
		"outside EC2": {
			url: express, ec2: &fakeEC2{hangs: true}, verdict: backends.Warning,
			want: "not checked: this is not an EC2 instance",
		},
		"custom endpoint": {
			url:     "s3://wal?endpoint=http://store.example:9000",
			verdict: backends.Skipped, want: "store.example is not an AWS endpoint",
		},
		"endpoint from the environment": {
			url: "s3://wal", envEndpoint: "http://10.0.0.1",
			verdict: backends.Skipped, want: "10.0.0.1 is not an AWS endpoint",
		},
	} {
		t.Run(name, func(t *testing.T) {
			ec2 := cmp.Or(c.ec2, new(fakeEC2))
			server := httptest.NewServer(ec2)
			defer server.Close()
			for key, value := range map[string]string{
				"AWS_ACCESS_KEY_ID": "HOST", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_SESSION_TOKEN": "",
				"AWS_REGION": "us-east-1", "AWS_CONFIG_FILE": t.TempDir() + "/none", "AWS_ENDPOINT_URL": c.envEndpoint,
				"AWS_EC2_METADATA_DISABLED": "", "AWS_EC2_METADATA_SERVICE_ENDPOINT": server.URL,
				"AWS_ENDPOINT_URL_EC2": server.URL, "AWS_PROFILE": "",
			} {
				t.Setenv(key, value)
			}
			o, err := ParseURL(c.url)
			require.NoError(t, err)
			imdsTimeout := time.Minute
			if ec2.hangs {
				imdsTimeout = time.Millisecond
			}
			f := diagnoseRoute(t.Context(), o, true, func(context.Context, string, string) ([]netip.Addr, error) {
				return []netip.Addr{cmp.Or(c.address, publicAddress)}, nil
			}, imdsTimeout)
			require.Equal(t, c.verdict, f.Verdict, f.Detail)
			require.Contains(t, f.Detail+"; "+f.Remedy, c.want)
			if strings.Contains(c.want, "not an AWS endpoint") {
				require.Zero(t, ec2.requests.Load())
			}
		})
	}
}
