package subnets

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"

	"github.com/walbridge/walbridge/internal/inputfile"
)

// The labels of a Kubernetes node that name its zone.
const (
	// ZoneNameLabel has a name such as us-east-1a or us-central1-a.
	ZoneNameLabel = "topology.kubernetes.io/zone"
	// ZoneIDLabel has an AZ ID such as use1-az4. Only nodes on AWS have this label.
	ZoneIDLabel = "topology.k8s.aws/zone-id"
)

// nodeList has the fields that we use of the output of `kubectl get nodes -o json`.
type nodeList struct {
	Items []node
}

type node struct {
	// Kind is empty in a response that comes directly from the Kubernetes API.
	Kind     string
	Metadata struct {
		Name   string
		Labels map[string]string
	}
	Spec struct {
		// PodCIDRs holds the subnets from which the node's pods get their addresses: one each for IPv4 and IPv6.
		PodCIDRs []string
	}
	Status struct {
		Addresses []struct{ Type, Address string }
	}
}

// Nodes is what the nodes of a Kubernetes cluster reveal about the zones of addresses.
type Nodes struct {
	Entries []Entry
	// HasPodCIDRs is set if any of the entries is a pod CIDR.
	HasPodCIDRs bool
	// WithoutZone holds the names of the nodes that lack the zone label. They have no entries.
	WithoutZone []string
	// WithoutPodCIDR holds the names of the nodes that have a zone but no pod CIDR, because the network plugin assigns the
	// pods' addresses in its own way. Only the addresses of the nodes themselves have entries.
	WithoutPodCIDR []string
}

// ReadNodes parses the output of `kubectl get nodes -o json`, and takes each node's zone from the given label. It returns
// entries for the nodes' pod CIDRs and for their internal addresses. A broker sees the node's address if a pod uses the
// host's network, or if the node masquerades the pod's traffic.
func ReadNodes(r io.Reader, zoneLabel string) (Nodes, error) {
	var list nodeList
	err := json.NewDecoder(inputfile.NewReader(r, "it", inputfile.Nodes)).Decode(&list)
	if errors.Is(err, io.EOF) {
		return Nodes{}, errors.New("the input is empty")
	}
	if err != nil {
		return Nodes{}, fmt.Errorf("the input is not a list of nodes in JSON: %w", err)
	}
	if len(list.Items) == 0 {
		return Nodes{}, errors.New("the input lists no nodes")
	}

	var nodes Nodes
	for _, n := range list.Items {
		name := n.Metadata.Name
		if n.Kind != "" && n.Kind != "Node" {
			return Nodes{}, fmt.Errorf("%q is a %s, not a Node", name, n.Kind)
		}
		zone := n.Metadata.Labels[zoneLabel]
		if zone == "" {
			nodes.WithoutZone = append(nodes.WithoutZone, name)
			continue
		}
		if len(n.Spec.PodCIDRs) == 0 {
			nodes.WithoutPodCIDR = append(nodes.WithoutPodCIDR, name)
		} else {
			nodes.HasPodCIDRs = true
		}
		var entries []Entry
		entries, err = n.entries(zone)
		if err != nil {
			return Nodes{}, fmt.Errorf("node %q: %w", name, err)
		}
		nodes.Entries = append(nodes.Entries, entries...)
	}
	return nodes, nil
}

// entries returns an entry for each pod CIDR and each internal address of the node.
func (n node) entries(zone string) ([]Entry, error) {
	cidrs := slices.Clone(n.Spec.PodCIDRs)
	for _, address := range n.Status.Addresses {
		if address.Type != "InternalIP" || address.Address == "" {
			continue
		}
		ip, err := netip.ParseAddr(address.Address)
		if err != nil {
			return nil, fmt.Errorf("%q is not an IP address", address.Address)
		}
		ip = ip.Unmap()
		cidrs = append(cidrs, netip.PrefixFrom(ip, ip.BitLen()).String())
	}

	var entries []Entry
	for _, cidr := range cidrs {
		entry, err := NewEntry(cidr, zone)
		if err != nil {
			return nil, err
		}
		entries = append(entries, entry)
	}
	return entries, nil
}
