package subnets

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/walbridge/walbridge/backends/s3"
)

// ec2Timeout limits the listing of one VPC's subnets, including the search for credentials.
const ec2Timeout = 30 * time.Second

// Sources describes where the clients' addresses come from.
type Sources struct {
	// VPCIDs lists AWS VPCs in Region. An empty Region means that of the environment or the profile.
	VPCIDs []string
	Region string
	// Nodes is the result of [ReadNodes] with [Sources.ZoneLabel], or the zero value.
	Nodes Nodes
	// Fixed has the operator's own entries. They are added as they are, and replace any entry with the same subnet.
	Fixed Lookup
	// UseZoneIDs selects AZ IDs, such as use1-az4, instead of AZ names.
	UseZoneIDs bool
}

// Setting is the result of [Sources.Collect], and the JSON output of `walbridge zones`.
type Setting struct {
	// Value is the value of walbridge.subnets, without the brackets that kafka-configs.sh needs.
	Value    string   `json:"value"`
	Subnets  []Entry  `json:"subnets"`
	Warnings []string `json:"warnings"`
}

// Collect lists the subnets of all sources. It passes a description of each slow step to setStage.
func (s Sources) Collect(ctx context.Context, setStage func(string)) (Setting, error) {
	entries := s.Nodes.Entries
	for _, vpcID := range s.VPCIDs {
		setStage("listing the subnets of " + vpcID)
		vpcEntries, err := s.listVPC(ctx, vpcID)
		if err != nil {
			return Setting{}, fmt.Errorf("cannot list the subnets of %s: %w", vpcID, err)
		}
		entries = append(entries, vpcEntries...)
	}
	// An empty value would erase the brokers' current one.
	if len(entries) == 0 {
		return Setting{}, fmt.Errorf("no node has both an address and the label %s, so no zone is known", s.ZoneLabel())
	}

	table := Normalize(entries)
	table.Entries = s.Fixed.addTo(table.Entries)
	result := Setting{Value: Format(table.Entries), Subnets: table.Entries, Warnings: s.warnings(table)}
	if len(result.Value) > MaxValueBytes {
		return Setting{}, fmt.Errorf("the value has %d bytes, but Kafka accepts at most %d; "+
			"list only the nodes that run Kafka clients, with the --selector of kubectl or sync-zones", len(result.Value), MaxValueBytes)
	}
	return result, nil
}

// ZoneLabel returns the label that has a node's zone.
func (s Sources) ZoneLabel() string {
	if s.UseZoneIDs {
		return ZoneIDLabel
	}
	return ZoneNameLabel
}

// listVPC returns an entry for each address range of the VPC's subnets.
func (s Sources) listVPC(ctx context.Context, vpcID string) ([]Entry, error) {
	ctx, cancel := context.WithTimeout(ctx, ec2Timeout)
	defer cancel()
	vpcSubnets, err := s3.ListSubnets(ctx, s.Region, vpcID)
	if err != nil {
		return nil, err
	}
	if len(vpcSubnets) == 0 {
		return nil, errors.New("EC2 returned no subnets; check the VPC's ID, --region, and the account of the credentials")
	}
	var entries []Entry
	for _, subnet := range vpcSubnets {
		zone := subnet.ZoneName
		if s.UseZoneIDs {
			zone = subnet.ZoneID
		}
		var entry Entry
		entry, err = NewEntry(subnet.CIDR, zone)
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}

// warnings describes the clients whose zone the table does not give. The result is not nil, so that it is a list in JSON.
func (s Sources) warnings(table Table) []string {
	warnings := []string{}
	if len(s.Nodes.WithoutZone) > 0 {
		warnings = append(warnings, fmt.Sprintf("nodes without the label %s are left out: %s",
			s.ZoneLabel(), abbreviateList(s.Nodes.WithoutZone)))
	}
	// With --vpc, such pods normally have addresses in the VPC's subnets.
	if len(s.Nodes.WithoutPodCIDR) > 0 && len(s.VPCIDs) == 0 {
		warnings = append(warnings, fmt.Sprintf("the pods of nodes without a pod CIDR are left out: %s; "+
			"on EKS, use walbridge zones --vpc, and otherwise set client.rack in those pods", abbreviateList(s.Nodes.WithoutPodCIDR)))
	}
	if len(table.Conflicts) > 0 {
		warnings = append(warnings, fmt.Sprintf("subnets that appear in more than one zone are marked as unknown: %s",
			abbreviateList(table.Conflicts)))
	}
	return warnings
}

// abbreviateList returns the first few items, and the number of the others.
func abbreviateList[T any](items []T) string {
	const limit = 3
	var shown []string
	for _, item := range items[:min(limit, len(items))] {
		shown = append(shown, fmt.Sprint(item))
	}
	text := strings.Join(shown, ", ")
	if len(items) > limit {
		text += fmt.Sprintf(" and %d more", len(items)-limit)
	}
	return text
}
