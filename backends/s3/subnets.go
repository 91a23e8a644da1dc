package s3

import (
	"context"
	"errors"

	awshttp "github.com/aws/aws-sdk-go-v2/aws/transport/http"
	"github.com/aws/aws-sdk-go-v2/config"
)

// Subnet is one address range of a VPC's subnet. A dual-stack subnet has two ranges.
type Subnet struct {
	CIDR string
	// ZoneName is the name of the subnet's AZ in the caller's account, such as us-east-1a.
	ZoneName string
	// ZoneID is the ID of the subnet's AZ, such as use1-az4, which is the same in every account.
	ZoneID string
}

// ec2Subnet is an item in the response of https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeSubnets.html.
type ec2Subnet struct {
	// IPv4CIDR is empty for an IPv6-only subnet.
	IPv4CIDR string `xml:"cidrBlock"`
	IPv6     []struct {
		CIDR  string `xml:"ipv6CidrBlock"`
		State string `xml:"ipv6CidrBlockState>state"`
	} `xml:"ipv6CidrBlockAssociationSet>item"`
	ZoneName string `xml:"availabilityZone"`
	ZoneID   string `xml:"availabilityZoneId"`
}

// ListSubnets returns the address ranges of all subnets of a VPC, or none if the region has no such VPC. It is in this
// package because the route check already calls EC2. It uses the default credentials, which need ec2:DescribeSubnets. An
// empty region selects the region of the environment or the profile.
func ListSubnets(ctx context.Context, region, vpcID string) ([]Subnet, error) {
	cfg, err := config.LoadDefaultConfig(ctx, config.WithRegion(region), config.WithHTTPClient(awshttp.NewBuildableClient()))
	if err != nil {
		return nil, err
	}
	if cfg.Region == "" {
		return nil, errors.New("no region: pass --region, or set AWS_REGION")
	}
	response, err := describeAll(ctx, cfg, "DescribeSubnets", "vpc-id", vpcID)
	if err != nil {
		return nil, err
	}

	var subnets []Subnet
	for _, item := range response.Subnets {
		for _, cidr := range item.cidrs() {
			subnets = append(subnets, Subnet{CIDR: cidr, ZoneName: item.ZoneName, ZoneID: item.ZoneID})
		}
	}
	return subnets, nil
}

// cidrs returns the subnet's current address ranges. EC2 also lists IPv6 ranges that have been removed.
func (s ec2Subnet) cidrs() []string {
	var cidrs []string
	if s.IPv4CIDR != "" {
		cidrs = append(cidrs, s.IPv4CIDR)
	}
	for _, block := range s.IPv6 {
		if block.State == "associated" {
			cidrs = append(cidrs, block.CIDR)
		}
	}
	return cidrs
}
