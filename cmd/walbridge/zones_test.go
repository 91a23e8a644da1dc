package main

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

// exampleNodes has a dual-stack node, a node without a pod CIDR, and a node without a zone.
const exampleNodes = `{"apiVersion": "v1", "kind": "List", "items": [
{"kind": "Node", "metadata": {"name": "dual", "labels": {"topology.kubernetes.io/zone": "us-east-1a", "topology.k8s.aws/zone-id": "use1-az6"}},
 "spec": {"podCIDR": "10.8.0.0/24", "podCIDRs": ["10.8.0.0/24", "fd00:8::/112"]},
 "status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.4"}, {"type": "InternalIP", "address": "fd00::4"},
  {"type": "ExternalIP", "address": "203.0.113.4"}, {"type": "Hostname", "address": "dual"}]}},
{"kind": "Node", "metadata": {"name": "cni", "labels": {"topology.kubernetes.io/zone": "us-east-1b"}},
 "spec": {}, "status": {"addresses": [{"type": "InternalIP", "address": "10.0.16.9"}, {"type": "InternalIP", "address": ""}]}},
{"kind": "Node", "metadata": {"name": "bare"}, "spec": {"podCIDRs": ["10.8.1.0/24"]}}]}`

func TestZonesFromNodes(t *testing.T) {
	path := writeFile(t, exampleNodes)
	const value = "10.0.0.4/32=us-east-1a,10.0.16.9/32=us-east-1b,10.8.0.0/24=us-east-1a,fd00::4/128=us-east-1a,fd00:8::/112=us-east-1a"
	code, stdout, stderr := walbridge(t, "zones", "--nodes", path)
	require.Equal(t, exitOK, code, stderr)
	require.Equal(t, "walbridge.subnets=["+value+"]\n", stdout)
	require.Contains(t, stderr, "nodes without the label topology.kubernetes.io/zone are left out: bare")
	require.Contains(t, stderr, "without a pod CIDR are left out: cni")

	expect(t, exitOK, `{"value":"`+value+`","subnets":[{"subnet":"10.0.0.4/32","zone":"us-east-1a"},`,
		"zones", "--nodes", path, "--output", "json")
	expect(t, exitOK, "[10.0.0.4/32=use1-az6,10.8.0.0/24=use1-az6,", "zones", "--nodes", path, "--zone-ids")

	stdin, err := os.Open(path)
	require.NoError(t, err)
	defer stdin.Close()
	defer func(original *os.File) { os.Stdin = original }(os.Stdin)
	os.Stdin = stdin
	expect(t, exitOK, value, "zones", "--nodes", "-")
}

func TestZonesRejectsBadInput(t *testing.T) {
	node := func(zone, podCIDR string) string {
		return fmt.Sprintf(`{"metadata": {"name": "n", "labels": {"topology.kubernetes.io/zone": %q}}, "spec": {"podCIDRs": [%q]}}`, zone, podCIDR)
	}
	list := func(nodes ...string) string { return `{"items": [` + strings.Join(nodes, ",") + `]}` }
	var manyNodes []string
	for i := range 2000 {
		manyNodes = append(manyNodes, node(fmt.Sprintf("us-central1-%c", 'a'+i%3), fmt.Sprintf("10.%d.%d.0/24", i/256, i%256)))
	}
	for _, tc := range []struct {
		input string
		code  int
		want  string
	}{
		{"", exitUsage, "the input is empty; pass the output of kubectl get nodes -o json"},
		{"NAME STATUS ROLES", exitUsage, "not a list of nodes in JSON"},
		{list(), exitUsage, "lists no nodes"},
		{list(`{"kind": "Pod", "metadata": {"name": "p"}}`), exitUsage, `"p" is a Pod, not a Node`},
		{list(node("a", "10.0.0.0/33")), exitUsage, `node "n": "10.0.0.0/33" is not a subnet`},
		{list(node("a],x=[y", "10.0.0.0/24")), exitUsage, "must consist of letters"},
		{list(node("", "10.0.0.0/24")), exitFailed, "no zone is known"},
		{list(manyNodes...), exitFailed, "Kafka accepts at most 32767"},
	} {
		require.Empty(t, expect(t, tc.code, tc.want, "zones", "--nodes", writeFile(t, tc.input)))
	}
	expect(t, exitUsage, "--vpc or --nodes is required", "zones")
	expect(t, exitUsage, "must be a VPC's ID", "zones", "--vpc", "production")
}

// startSubnetServer starts a fake of EC2's DescribeSubnets, and directs the command to it. The subnets of vpc-1 take two
// pages, and the subnet of vpc-peer overlaps one of them.
func startSubnetServer(t *testing.T) {
	subnet := func(zoneName, zoneID, ranges string) string {
		return fmt.Sprintf("<item>%s<availabilityZone>%s</availabilityZone><availabilityZoneId>%s</availabilityZoneId></item>",
			ranges, zoneName, zoneID)
	}
	ipv6 := func(cidr, state string) string {
		return fmt.Sprintf("<ipv6CidrBlockAssociationSet><item><ipv6CidrBlock>%s</ipv6CidrBlock>"+
			"<ipv6CidrBlockState><state>%s</state></ipv6CidrBlockState></item></ipv6CidrBlockAssociationSet>", cidr, state)
	}
	type page struct{ subnets, nextToken string }
	pageByRequest := map[string]page{
		"vpc-1": {subnet("us-east-1a", "use1-az6", "<cidrBlock>10.0.0.0/20</cidrBlock>"+ipv6("2001:db8:1::/64", "disassociated")), "+2"},
		"vpc-1+2": {subnets: subnet("us-east-1b", "use1-az1", "<cidrBlock>10.0.16.0/20</cidrBlock>") +
			subnet("us-east-1b", "use1-az1", ipv6("2001:db8:2::/64", "associated"))},
		"vpc-peer": {subnets: subnet("us-east-1c", "use1-az2", "<cidrBlock>10.0.1.0/24</cidrBlock>")},
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		assert.Equal(t, "DescribeSubnets vpc-id", r.FormValue("Action")+" "+r.FormValue("Filter.1.Name"))
		assert.Contains(t, r.Header.Get("Authorization"), "/us-east-1/ec2/aws4_request")
		vpcID := r.FormValue("Filter.1.Value.1")
		if vpcID == "vpc-forbidden" {
			w.WriteHeader(http.StatusForbidden)
			fmt.Fprint(w, "<Response><Errors><Error><Code>UnauthorizedOperation</Code></Error></Errors></Response>")
			return
		}
		p := pageByRequest[vpcID+r.FormValue("NextToken")]
		fmt.Fprintf(w, "<DescribeSubnetsResponse><subnetSet>%s</subnetSet><nextToken>%s</nextToken></DescribeSubnetsResponse>",
			p.subnets, p.nextToken)
	}))
	t.Cleanup(server.Close)
	for key, value := range map[string]string{
		"AWS_ACCESS_KEY_ID": "KEY", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_PROFILE": "", "AWS_CONFIG_FILE": os.DevNull,
		"AWS_REGION": "", "AWS_DEFAULT_REGION": "", "AWS_ENDPOINT_URL_EC2": server.URL,
	} {
		t.Setenv(key, value)
	}
}

func TestZonesFromEC2(t *testing.T) {
	startSubnetServer(t)
	for _, tc := range []struct {
		args string
		code int
		want string
	}{
		{"--vpc vpc-1", exitOK, "walbridge.subnets=[10.0.0.0/20=us-east-1a,10.0.16.0/20=us-east-1b,2001:db8:2::/64=us-east-1b]\n"},
		{"--vpc vpc-1 --zone-ids", exitOK, "[10.0.0.0/20=use1-az6,10.0.16.0/20=use1-az1,"},
		{"--vpc vpc-1 --output json", exitOK, `"warnings":[]`},
		{"--vpc vpc-1 --vpc vpc-peer", exitOK, "10.0.0.0/20=us-east-1a,10.0.1.0/24=unknown,"},
		{"--vpc vpc-1,vpc-peer", exitOK, "are marked as unknown: 10.0.1.0/24."},
		{"--vpc vpc-1 --nodes " + writeFile(t, exampleNodes), exitOK, "[10.0.0.0/20=us-east-1a,10.0.16.0/20=us-east-1b,10.8.0.0/24=us-east-1a,"},
		{"--vpc vpc-elsewhere", exitFailed, "vpc-elsewhere: EC2 returned no subnets"},
		{"--vpc vpc-forbidden", exitFailed, "ec2:DescribeSubnets: UnauthorizedOperation"},
	} {
		expect(t, tc.code, tc.want, strings.Fields("zones --region us-east-1 "+tc.args)...)
	}
	expect(t, exitFailed, "no region: pass --region", "zones", "--vpc", "vpc-1")
}

func TestSyncZonesRejectsBadInput(t *testing.T) {
	t.Setenv("KUBERNETES_SERVICE_HOST", "")
	for args, want := range map[string]string{
		"":                       "--bootstrap-server is required",
		"--bootstrap-server b:1": "run this command in a pod",
		"--bootstrap-server b:1 --subnets 10.0.0.0/8": "is not SUBNET=ZONE",
	} {
		expect(t, exitUsage, want, strings.Fields("sync-zones "+args)...)
	}
}
