package s3

// This file calls the EC2 Query API directly, because the SDK's EC2 package is very large. See
// https://docs.aws.amazon.com/AWSEC2/latest/APIReference/API_DescribeRouteTables.html and
// API_DescribeManagedPrefixLists.html.

import (
	"context"
	"crypto/sha256"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"strings"
	"time"

	"github.com/aws/aws-sdk-go-v2/aws"
	v4 "github.com/aws/aws-sdk-go-v2/aws/signer/v4"
	"github.com/aws/aws-sdk-go-v2/feature/ec2/imds"
)

// maxEC2ResponseBytes limits one page of a response from the EC2 API.
const maxEC2ResponseBytes = 64 << 20

// instance is the location of an EC2 instance's primary network interface.
type instance struct{ region, zoneID, vpc, subnet string }

// describeInstance reads this host's location from the instance metadata service, without retries.
func describeInstance(ctx context.Context, cfg aws.Config, timeout time.Duration) (instance, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	client := imds.NewFromConfig(cfg, func(o *imds.Options) {
		// This transport uses no HTTP proxy, which would return the metadata of its own instance.
		o.HTTPClient = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
		o.Retryer = aws.NopRetryer{}
		o.Logger = nil
	})

	// After the first error, get does nothing.
	var err error
	get := func(path string) (value string) {
		if err == nil {
			value, err = readMetadata(ctx, client, path)
		}
		return value
	}
	primaryInterface := "network/interfaces/macs/" + get("mac")
	location := instance{
		region: get("placement/region"),
		zoneID: get("placement/availability-zone-id"),
		vpc:    get(primaryInterface + "/vpc-id"),
		subnet: get(primaryInterface + "/subnet-id"),
	}
	if err != nil {
		return instance{}, fmt.Errorf("this is not an EC2 instance, or its metadata is inaccessible: %w", err)
	}
	return location, nil
}

func readMetadata(ctx context.Context, client *imds.Client, path string) (string, error) {
	output, err := client.GetMetadata(ctx, &imds.GetMetadataInput{Path: path})
	if err != nil {
		return "", err
	}
	defer output.Content.Close()
	value, err := io.ReadAll(output.Content)
	return string(value), err
}

// ec2Response combines the relevant fields of all responses, including error responses.
type ec2Response struct {
	RouteTables   []routeTable `xml:"routeTableSet>item"`
	PrefixListIDs []string     `xml:"prefixListSet>item>prefixListId"`
	Subnets       []ec2Subnet  `xml:"subnetSet>item"`
	NextToken     string       `xml:"nextToken"`
	ErrorCode     string       `xml:"Errors>Error>Code"`
}

// routeTable is a VPC route table. It applies to the associated subnets or, if it is the main table, to all other subnets.
type routeTable struct {
	ID           string `xml:"routeTableId"`
	Associations []struct {
		Subnet string `xml:"subnetId"`
		Main   bool   `xml:"main"`
	} `xml:"associationSet>item"`
	Routes []route `xml:"routeSet>item"`
}

// route is an entry of a routeTable. It has one destination, CIDR or PrefixList, and one target.
type route struct {
	CIDR       string `xml:"destinationCidrBlock"`
	PrefixList string `xml:"destinationPrefixListId"`
	State      string `xml:"state"`
	// Gateway is an internet gateway, a virtual private gateway or a VPC endpoint.
	Gateway          string `xml:"gatewayId"`
	NATGateway       string `xml:"natGatewayId"`
	TransitGateway   string `xml:"transitGatewayId"`
	NetworkInterface string `xml:"networkInterfaceId"`
}

// describeAll calls an EC2 action with one filter, and returns the items of all pages.
func describeAll(ctx context.Context, cfg aws.Config, action, filter, value string) (ec2Response, error) {
	form := url.Values{
		"Action": {action}, "Version": {"2016-11-15"}, "Filter.1.Name": {filter}, "Filter.1.Value.1": {value},
	}
	var all ec2Response
	for {
		all.NextToken = ""
		if err := callEC2(ctx, cfg, form.Encode(), &all); err != nil {
			return ec2Response{}, fmt.Errorf("ec2:%s: %w", action, err)
		}
		if all.NextToken == "" {
			return all, nil
		}
		form.Set("NextToken", all.NextToken)
	}
}

// ec2Endpoint returns the URL of a region's EC2 API. Like the SDK, it respects AWS_ENDPOINT_URL_EC2.
func ec2Endpoint(region string) string {
	if override := os.Getenv("AWS_ENDPOINT_URL_EC2"); override != "" {
		return override
	}
	if strings.HasPrefix(region, "cn-") {
		return "https://ec2." + region + ".amazonaws.com.cn"
	}
	return "https://ec2." + region + ".amazonaws.com"
}

// callEC2 sends one signed request, and appends the response's items to out.
func callEC2(ctx context.Context, cfg aws.Config, form string, out *ec2Response) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, ec2Endpoint(cfg.Region), strings.NewReader(form))
	if err != nil {
		return err
	}
	request.Header.Set("Content-Type", "application/x-www-form-urlencoded")
	request.Close = true // The next check is minutes away.
	credentials, err := cfg.Credentials.Retrieve(ctx)
	if err != nil {
		return err
	}
	hash := fmt.Sprintf("%x", sha256.Sum256([]byte(form)))
	if err := v4.NewSigner().SignHTTP(ctx, credentials, request, hash, "ec2", cfg.Region, time.Now()); err != nil {
		return err
	}
	response, err := cfg.HTTPClient.Do(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	err = xml.NewDecoder(io.LimitReader(response.Body, maxEC2ResponseBytes)).Decode(out)
	switch {
	case out.ErrorCode == "UnauthorizedOperation":
		return fmt.Errorf("%s: grant this action, as in deploy/aws/policy-doctor.json", out.ErrorCode)
	case response.StatusCode != http.StatusOK:
		return fmt.Errorf("status %d %s", response.StatusCode, out.ErrorCode)
	}
	return err
}
