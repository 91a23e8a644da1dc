package s3

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"net/url"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/s3"

	"github.com/walbridge/walbridge/backends"
)

const (
	// routeTimeout limits DiagnoseRoute. The EC2 API is unreachable from a subnet without internet access.
	routeTimeout = 5 * time.Second
	// metadataTimeout limits all requests to the instance metadata service, which does not respond outside EC2.
	metadataTimeout = time.Second
)

// ResolveEndpoint returns the URL that object requests are sent to. It makes no requests.
func ResolveEndpoint(ctx context.Context, o Options) (*url.URL, error) {
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return nil, err
	}
	return resolveEndpoint(ctx, o, cfg)
}

func resolveEndpoint(ctx context.Context, o Options, cfg aws.Config) (*url.URL, error) {
	c := s3.NewFromConfig(cfg, o.applyEndpoint).Options()
	endpoint, err := c.EndpointResolverV2.ResolveEndpoint(ctx, s3.EndpointParameters{
		Bucket: &o.Bucket, Region: &c.Region, Endpoint: c.BaseEndpoint, ForcePathStyle: &c.UsePathStyle,
		UseFIPS:      aws.Bool(c.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack: aws.Bool(c.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	return &endpoint.URI, err
}

// DiagnoseRoute checks that this EC2 instance reaches the bucket without a per-GB charge, normally through a gateway
// VPC endpoint. It reads the route table of the primary network interface's subnet with the host's own credentials,
// which need ec2:DescribeRouteTables and ec2:DescribeManagedPrefixLists. If that fails, the finding is a warning with
// the cause. It takes at most 5 seconds, or 1 second outside EC2, and makes no requests for a server outside AWS.
//
// If isLocal is set, a directory bucket must also be in the instance's AZ.
func DiagnoseRoute(ctx context.Context, o Options, isLocal bool) backends.Finding {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	return diagnoseRoute(ctx, o, isLocal, net.DefaultResolver.LookupNetIP, metadataTimeout)
}

type lookupFunc func(ctx context.Context, network, host string) ([]netip.Addr, error)

func diagnoseRoute(
	ctx context.Context, o Options, isLocal bool, lookup lookupFunc, imdsTimeout time.Duration,
) backends.Finding {
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return routeFinding(backends.Skipped, "", "not checked: %v", err)
	}
	endpoint, err := resolveEndpoint(ctx, o, cfg)
	if err != nil {
		return routeFinding(backends.Skipped, "", "not checked: %v", err)
	}
	host := endpoint.Hostname()
	if !strings.HasSuffix(strings.TrimSuffix(host, ".cn"), ".amazonaws.com") {
		return routeFinding(backends.Skipped, "", "not checked: %s is not an AWS endpoint", host)
	}
	p := networkPath{service: "com.amazonaws." + cfg.Region + ".s3"}
	if o.ZoneID() != "" {
		p.service += "express"
	}
	p.instance, err = describeInstance(ctx, cfg, imdsTimeout)
	if err == nil && p.instance.region != cfg.Region {
		return routeFinding(backends.Warning, "use a bucket in the host's region",
			"the bucket is in %s and this host in %s: gateway endpoints do not cross regions, and every GB is charged",
			cfg.Region, p.instance.region)
	}
	if err == nil && isLocal && o.ZoneID() != "" && o.ZoneID() != p.instance.zoneID {
		return routeFinding(backends.Problem, "give each zone the bucket with its AZ ID; AZ names differ between accounts",
			"the local zone's bucket is in %s, but this host is in %s", o.ZoneID(), p.instance.zoneID)
	}
	if err == nil {
		err = p.describe(ctx, cfg, host, lookup)
	}
	if err != nil { // This is a warning, not skipped, because the operator must check the route instead.
		return routeFinding(backends.Warning, "on AWS, confirm that this subnet has a route to a gateway endpoint "+
			"for "+p.service+"; a NAT gateway costs more than the relay saves", "not checked: %v", err)
	}
	return p.evaluate()
}

// networkPath holds the facts that determine the route from an instance to a bucket.
type networkPath struct {
	instance instance
	// service is the name of the gateway endpoint's service, and of its prefix list.
	service      string
	prefixListID string
	// address is one IPv4 address of the bucket.
	address netip.Addr
	table   routeTable
}

func (p *networkPath) describe(ctx context.Context, cfg aws.Config, host string, lookup lookupFunc) error {
	addresses, err := lookup(ctx, "ip4", host)
	if err != nil {
		return err
	}
	if p.address = addresses[0].Unmap(); p.address.IsPrivate() {
		return nil // an interface endpoint, regardless of the routes
	}
	tables, err := describe(ctx, cfg, "DescribeRouteTables", "vpc-id", p.instance.vpc)
	if err != nil {
		return err
	}
	if p.table, err = subnetTable(tables.RouteTables, p.instance.subnet); err != nil {
		return err
	}
	lists, err := describe(ctx, cfg, "DescribeManagedPrefixLists", "prefix-list-name", p.service)
	if err != nil {
		return err
	}
	if len(lists.PrefixListIDs) == 0 {
		return errors.New("EC2 has no prefix list " + p.service)
	}
	p.prefixListID = lists.PrefixListIDs[0]
	return nil
}

// subnetTable returns the table that is associated with the subnet, or else the VPC's main table.
func subnetTable(tables []routeTable, subnet string) (routeTable, error) {
	var main routeTable
	for _, t := range tables {
		for _, a := range t.Associations {
			if a.Subnet == subnet {
				return t, nil
			}
			if a.Main {
				main = t
			}
		}
	}
	if main.ID == "" {
		return main, errors.New("these credentials cannot see the route table of " + subnet)
	}
	return main, nil
}

// target returns the ID of the next hop to the bucket, or "" if there is no route. The route for the service's prefix
// list takes precedence; otherwise the longest prefix matches.
func (p *networkPath) target() (id string, isServiceRoute bool) {
	longest := -1
	for _, r := range p.table.Routes {
		if r.State != "active" {
			continue
		}
		next := cmp.Or(r.NATGateway, r.TransitGateway, r.Gateway, r.NetworkInterface, "another target")
		if r.PrefixList != "" && r.PrefixList == p.prefixListID {
			return next, true
		}
		if cidr, err := netip.ParsePrefix(r.CIDR); err == nil && cidr.Contains(p.address) && cidr.Bits() > longest {
			id, longest = next, cidr.Bits()
		}
	}
	return id, false
}

// evaluate classifies the path. In us-east-1, a NAT gateway charges $0.045 per GB, a transit gateway $0.02 and an
// interface endpoint $0.01. With RF=3 the relay transfers each GB three times, to save $0.04.
func (p *networkPath) evaluate() backends.Finding {
	if p.address.IsPrivate() {
		return routeFinding(backends.Warning, "use a gateway endpoint for "+p.service,
			"%s resolves to a private address, probably an interface endpoint, which charges per GB", p.service)
	}
	remedy := fmt.Sprintf("create a gateway endpoint for %s in %s, and associate it with %s",
		p.service, p.instance.vpc, p.table.ID)
	target, isServiceRoute := p.target()
	via := fmt.Sprintf("%s (%s) reaches %s through %s", p.instance.subnet, p.table.ID, p.service, target)
	switch kind, _, _ := strings.Cut(target, "-"); {
	case target == "":
		return routeFinding(backends.Warning, remedy, "found no route from %s (%s) to %s",
			p.instance.subnet, p.table.ID, p.service)
	case kind == "vpce" && isServiceRoute: // Other routes to a VPC endpoint lead to a firewall.
		return routeFinding(backends.OK, "", "%s, a gateway endpoint", via)
	case kind == "igw":
		return routeFinding(backends.OK, "",
			"%s, an internet gateway: free within a region, but denied by a policy that requires an endpoint", via)
	case kind == "nat" || kind == "tgw":
		return routeFinding(backends.Problem, remedy, "%s, which charges more per GB than the relay saves", via)
	}
	return routeFinding(backends.Warning, remedy, "%s, which is not a gateway endpoint and may charge per GB", via)
}

func routeFinding(v backends.Verdict, remedy, format string, args ...any) backends.Finding {
	return backends.Finding{Verdict: v, Check: "route", Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}
