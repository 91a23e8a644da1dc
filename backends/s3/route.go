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
	// routeTimeout limits the requests of CheckRoute. The EC2 API is unreachable from a subnet without internet access.
	routeTimeout = 5 * time.Second
	// metadataTimeout limits all requests to the instance metadata service, which does not respond outside EC2.
	metadataTimeout = time.Second
)

const otherRegionRemedy = "use a bucket in the host's region"

// ResolveEndpoint returns the URL that object requests are sent to. It makes no requests.
func ResolveEndpoint(ctx context.Context, o Options) (*url.URL, error) {
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return nil, err
	}
	return resolveEndpoint(ctx, o, cfg)
}

// IsThirdParty reports whether the bucket is on a server outside AWS. Without o.Endpoint, the SDK takes the endpoint from
// AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL or the shared configuration. An invalid configuration names no endpoint.
func IsThirdParty(ctx context.Context, o Options) bool {
	if cfg, err := loadConfig(ctx, o); err == nil {
		o.Endpoint = aws.ToString(s3.NewFromConfig(cfg, o.applyEndpoint).Options().BaseEndpoint)
	}
	return o.HasCustomEndpoint()
}

func resolveEndpoint(ctx context.Context, o Options, cfg aws.Config) (*url.URL, error) {
	client := s3.NewFromConfig(cfg, o.applyEndpoint).Options()
	endpoint, err := client.EndpointResolverV2.ResolveEndpoint(ctx, s3.EndpointParameters{
		Bucket:         &o.Bucket,
		Region:         &client.Region,
		Endpoint:       client.BaseEndpoint,
		ForcePathStyle: &client.UsePathStyle,
		UseFIPS:        aws.Bool(client.EndpointOptions.UseFIPSEndpoint == aws.FIPSEndpointStateEnabled),
		UseDualStack:   aws.Bool(client.EndpointOptions.UseDualStackEndpoint == aws.DualStackEndpointStateEnabled),
	})
	return &endpoint.URI, err
}

// CheckRoute checks that this EC2 instance reaches the bucket without a charge per GB, normally through a gateway VPC
// endpoint. It reads the route table of the primary network interface's subnet with the host's own credentials, which need
// ec2:DescribeRouteTables and ec2:DescribeManagedPrefixLists. If that fails, the route is unknown, and its finding is a
// warning with the cause.
//
// It takes at most 5 seconds, or 1 second outside EC2. It makes no requests for a server outside AWS.
func CheckRoute(ctx context.Context, o Options) backends.Route {
	return checkRoute(ctx, o, metadataTimeout)
}

func checkRoute(ctx context.Context, o Options, metadataTimeout time.Duration) backends.Route {
	cfg, err := loadConfig(ctx, o)
	if err != nil {
		return uncheckedRoute(o, err)
	}
	endpoint, err := resolveEndpoint(ctx, o, cfg)
	if err != nil {
		return uncheckedRoute(o, err)
	}
	if !isAWSHost(endpoint.Hostname()) {
		finding := routeFinding(backends.Skipped, "", "not checked: %s is not an AWS endpoint", endpoint.Hostname())
		return backends.Route{Kind: backends.RouteNotApplicable, Finding: finding}
	}

	path := networkPath{host: endpoint.Hostname(), region: cfg.Region, service: "com.amazonaws." + cfg.Region + ".s3"}
	if o.isDirectoryBucket() {
		path.service += "express"
	}
	var route backends.Route
	if err := path.discover(ctx, cfg, metadataTimeout); err != nil {
		route = unknownRoute(&path, err)
	} else {
		route = path.evaluate()
	}
	route.HostZoneID = path.instance.zoneID
	return route
}

func isAWSHost(host string) bool {
	return strings.HasSuffix(host, ".amazonaws.com") || strings.HasSuffix(host, ".amazonaws.com.cn")
}

// uncheckedRoute describes a bucket whose configuration is invalid, which other checks report as a problem.
func uncheckedRoute(o Options, err error) backends.Route {
	route := backends.Route{Kind: backends.RouteUnknown, Finding: routeFinding(backends.Skipped, "", "not checked: %v", err)}
	if o.HasCustomEndpoint() {
		route.Kind = backends.RouteNotApplicable
	}
	return route
}

// unknownRoute describes a check that failed with err. The finding is a warning, and not skipped, because the operator must
// check the route instead.
func unknownRoute(path *networkPath, err error) backends.Route {
	if path.crossesRegions() {
		finding := routeFinding(backends.Warning, otherRegionRemedy, "%s; route not checked: %v", path.describeRegions(), err)
		return backends.Route{Kind: backends.RouteUnknown, Finding: finding}
	}

	remedy := "on AWS, confirm that this subnet has a route to a gateway endpoint for " + path.service +
		"; a NAT gateway costs more than the relay saves. The check needs the instance metadata and policy-doctor.json"
	finding := routeFinding(backends.Warning, remedy, "route not checked: %v", err)
	return backends.Route{Kind: backends.RouteUnknown, Finding: finding}
}

func lookupIPv4(ctx context.Context, host string) (netip.Addr, error) {
	addresses, err := net.DefaultResolver.LookupNetIP(ctx, "ip4", host)
	if err != nil {
		return netip.Addr{}, err
	}
	return addresses[0].Unmap(), nil
}

// networkPath holds the facts that determine the route from an instance to a bucket.
type networkPath struct {
	// host is the name of the bucket's endpoint.
	host string
	// region is the bucket's region.
	region string
	// service is the name of the gateway endpoint's service, and of its prefix list.
	service string

	// discover sets the remaining fields.
	instance instance
	// address is one IPv4 address of the bucket.
	address netip.Addr
	// table is the route table of the instance's subnet.
	table routeTable
	// prefixListID identifies the service's address ranges in a route.
	prefixListID string
}

// discover collects facts from the instance metadata, DNS and the EC2 API, until they suffice for evaluate.
func (p *networkPath) discover(ctx context.Context, cfg aws.Config, metadataTimeout time.Duration) (err error) {
	ctx, cancel := context.WithTimeout(ctx, routeTimeout)
	defer cancel()
	p.instance, err = describeInstance(ctx, cfg, metadataTimeout)
	if err != nil {
		return err
	}
	cfg.Region = p.instance.region // The route table is in the instance's region, even if the bucket is not.
	p.address, err = lookupIPv4(ctx, p.host)
	if err != nil || p.usesInterfaceEndpoint() {
		return err
	}

	tables, err := describeAll(ctx, cfg, "DescribeRouteTables", "vpc-id", p.instance.vpc)
	if err != nil {
		return err
	}
	p.table, err = subnetTable(tables.RouteTables, p.instance.subnet)
	if err != nil || p.crossesRegions() { // A route table cannot have an endpoint for the service of another region.
		return err
	}
	lists, err := describeAll(ctx, cfg, "DescribeManagedPrefixLists", "prefix-list-name", p.service)
	if err != nil {
		return err
	}
	if len(lists.PrefixListIDs) == 0 {
		return errors.New("EC2 has no prefix list " + p.service)
	}
	p.prefixListID = lists.PrefixListIDs[0]
	return nil
}

// crossesRegions reports whether the instance is known to be in another region than the bucket.
func (p *networkPath) crossesRegions() bool {
	return p.instance.region != "" && p.instance.region != p.region
}

// describeRegions explains the charge for a path that crosses regions.
func (p *networkPath) describeRegions() string {
	return fmt.Sprintf("the bucket is in %s and this host in %s: gateway endpoints do not cross regions, and every GB is charged",
		p.region, p.instance.region)
}

// usesInterfaceEndpoint reports whether the bucket has an address inside the VPC, so that the routes do not matter.
func (p *networkPath) usesInterfaceEndpoint() bool { return p.address.IsPrivate() }

// subnetTable returns the table that is associated with the subnet, or else the VPC's main table.
func subnetTable(tables []routeTable, subnet string) (routeTable, error) {
	var main routeTable
	for _, table := range tables {
		for _, association := range table.Associations {
			if association.Subnet == subnet {
				return table, nil
			}
			if association.Main {
				main = table
			}
		}
	}
	if main.ID == "" {
		return routeTable{}, errors.New("these credentials cannot see the route table of " + subnet)
	}
	return main, nil
}

// nextHop returns the ID of the target to which the route table sends the bucket's traffic, or "" if there is no route. The
// route for the service's prefix list takes precedence; otherwise the longest prefix matches.
func (p *networkPath) nextHop() (id string, isServiceRoute bool) {
	longestPrefix := -1
	for _, r := range p.table.Routes {
		if r.State != "active" {
			continue
		}
		target := cmp.Or(r.NATGateway, r.TransitGateway, r.Gateway, r.NetworkInterface, "another target")
		if r.PrefixList != "" && r.PrefixList == p.prefixListID {
			return target, true
		}
		destination, err := netip.ParsePrefix(r.CIDR)
		if err == nil && destination.Contains(p.address) && destination.Bits() > longestPrefix {
			id = target
			longestPrefix = destination.Bits()
		}
	}
	return id, false
}

// evaluate classifies the path. In us-east-1, a NAT gateway charges $0.045 per GB, a transit gateway $0.02 and an
// interface endpoint $0.01. With RF=3 the relay transfers each GB three times, to save $0.04.
func (p *networkPath) evaluate() backends.Route {
	if p.crossesRegions() {
		return p.evaluateOtherRegion()
	}
	if p.usesInterfaceEndpoint() {
		return mayChargeRoute("use a gateway endpoint for "+p.service,
			"%s resolves to a private address, probably an interface endpoint, which charges per GB", p.service)
	}

	remedy := fmt.Sprintf("create a gateway endpoint for %s in %s, and associate it with %s",
		p.service, p.instance.vpc, p.table.ID)
	target, isServiceRoute := p.nextHop()
	targetType, _, _ := strings.Cut(target, "-") // An ID starts with its type, as in nat-0123.
	via := fmt.Sprintf("%s (%s) reaches %s through %s", p.instance.subnet, p.table.ID, p.service, target)
	switch {
	case target == "":
		return mayChargeRoute(remedy, "found no route from %s (%s) to %s", p.instance.subnet, p.table.ID, p.service)
	case targetType == "vpce" && isServiceRoute: // Other routes to a VPC endpoint lead to a firewall.
		return freeRoute(via + ", a gateway endpoint")
	case targetType == "igw":
		return freeRoute(via + ", an internet gateway: free within a region, but denied by a policy that requires an endpoint")
	case isExpensiveGateway(target):
		return natRoute(remedy, via)
	default:
		return mayChargeRoute(remedy, "%s, which is not a gateway endpoint and may charge per GB", via)
	}
}

// evaluateOtherRegion classifies a path that crosses regions. Such a path is never free, and a NAT gateway adds its own charge.
func (p *networkPath) evaluateOtherRegion() backends.Route {
	target, _ := p.nextHop()
	if !isExpensiveGateway(target) {
		return mayChargeRoute(otherRegionRemedy, "%s", p.describeRegions())
	}
	via := fmt.Sprintf("%s; %s (%s) reaches the bucket through %s", p.describeRegions(), p.instance.subnet, p.table.ID, target)
	return natRoute(otherRegionRemedy, via)
}

// isExpensiveGateway reports whether id is the ID of a NAT gateway or a transit gateway.
func isExpensiveGateway(id string) bool {
	return strings.HasPrefix(id, "nat-") || strings.HasPrefix(id, "tgw-")
}

func natRoute(remedy, via string) backends.Route {
	finding := routeFinding(backends.Problem, remedy, "%s, which charges more per GB than the relay saves", via)
	return backends.Route{Kind: backends.RouteNAT, Finding: finding}
}

func freeRoute(detail string) backends.Route {
	return backends.Route{Kind: backends.RouteFree, Finding: routeFinding(backends.OK, "", "%s", detail)}
}

func mayChargeRoute(remedy, format string, args ...any) backends.Route {
	return backends.Route{Kind: backends.RouteMayCharge, Finding: routeFinding(backends.Warning, remedy, format, args...)}
}

func routeFinding(v backends.Verdict, remedy, format string, args ...any) backends.Finding {
	return backends.Finding{Verdict: v, Check: "route", Detail: fmt.Sprintf(format, args...), Remedy: remedy}
}
