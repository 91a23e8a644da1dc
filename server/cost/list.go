package cost

import (
	_ "embed"
	"fmt"
	"maps"
	"regexp"
	"strings"

	"github.com/goccy/go-yaml"
)

// Class is a storage class, which is a kind of bucket with its own prices and latencies.
type Class string

const (
	// Zonal buckets keep their data in one AZ. They are S3 Express One Zone and GCS Rapid.
	Zonal Class = "zonal"
	// Regional buckets are S3 Standard and regional GCS. They are slower than zonal buckets, and their requests cost
	// more, but they do not charge for the bytes that are written and read.
	Regional Class = "regional"
)

// referenceCloud is the price list that is assumed where a price is unknown. It is complete for both classes.
const referenceCloud = "aws-us-east-1"

// Storage describes a daemon's buckets. The zero value means zonal buckets with unknown prices.
type Storage struct {
	Class Class
	// Prices may be incomplete.
	Prices Prices
}

// AssumedPrices returns a complete copy of the storage's prices. In place of an unknown price, the copy has the price
// of the same storage class in AWS us-east-1, marked as assumed.
func (s Storage) AssumedPrices() Prices {
	class := s.Class
	if class == "" {
		class = Zonal
	}
	reference, _ := ListPrices().Cloud(referenceCloud) // The embedded file has this list.

	prices := Prices{}
	maps.Copy(prices, s.Prices)
	prices.assumeMissing(reference.Prices[class])
	return prices
}

// Cloud is the price list of a cloud provider, or of one of its regions.
type Cloud struct {
	// Name is the value of the --cloud flag that selects this list.
	Name   string
	Prices map[Class]Prices
	// zoneName matches the names of the cloud's AZs.
	zoneName *regexp.Regexp
}

// hasZones reports whether every rack is named like an AZ of this cloud.
func (c Cloud) hasZones(racks []string) bool {
	for _, rack := range racks {
		if !c.zoneName.MatchString(rack) {
			return false
		}
	}
	return true
}

// Service is a managed Kafka service, whose brokers cannot load the agent.
type Service struct {
	Name string
	// Source is the URL of a page about the service's charges for replication.
	Source string
	// hostName matches the host names of the service's brokers.
	hostName *regexp.Regexp
}

// List holds the known clouds and managed services.
type List struct {
	Clouds   []Cloud
	Services []Service
}

//go:embed prices.yaml
var pricesYAML []byte

// pricesFile is the structure of prices.yaml, whose first comment explains the fields.
type pricesFile struct {
	Clouds  []cloudEntry
	Managed []serviceEntry
}

type cloudEntry struct {
	Name     string
	Racks    string
	Assume   string
	Prices   Prices
	Zonal    Prices
	Regional Prices
}

type serviceEntry struct {
	Name   string
	Hosts  string
	Source string
}

// ListPrices returns a new copy of the built-in price lists, which the caller may modify. It panics if the embedded file
// is invalid, which the package's tests rule out.
func ListPrices() List {
	var file pricesFile
	err := yaml.UnmarshalWithOptions(pricesYAML, &file, yaml.Strict())
	if err != nil {
		panic(err)
	}
	var list List
	for _, entry := range file.Clouds {
		list.Clouds = append(list.Clouds, entry.toCloud(list))
	}
	for _, entry := range file.Managed {
		service := Service{Name: entry.Name, Source: entry.Source, hostName: compileAnchored(entry.Hosts)}
		list.Services = append(list.Services, service)
	}
	return list
}

// toCloud returns the entry's price list. If the entry assumes another cloud's prices, earlier must hold that cloud.
func (e cloudEntry) toCloud(earlier List) Cloud {
	cloud := Cloud{
		Name:     e.Name,
		Prices:   map[Class]Prices{Zonal: {}, Regional: {}},
		zoneName: compileAnchored(e.Racks),
	}
	for _, prices := range cloud.Prices {
		maps.Copy(prices, e.Prices)
	}
	maps.Copy(cloud.Prices[Zonal], e.Zonal)
	maps.Copy(cloud.Prices[Regional], e.Regional)
	if e.Assume == "" {
		return cloud
	}

	reference, err := earlier.Cloud(e.Assume)
	if err != nil {
		panic(err)
	}
	for class, prices := range cloud.Prices {
		prices.assumeMissing(reference.Prices[class])
	}
	return cloud
}

// compileAnchored compiles a regular expression so that it matches only whole strings.
func compileAnchored(expression string) *regexp.Regexp {
	return regexp.MustCompile("^(?:" + expression + ")$")
}

// Cloud returns the named cloud, or an error that lists the valid names.
func (l List) Cloud(name string) (Cloud, error) {
	var validNames []string
	for _, cloud := range l.Clouds {
		if cloud.Name == name {
			return cloud, nil
		}
		validNames = append(validNames, cloud.Name)
	}
	return Cloud{}, fmt.Errorf("%q: must be one of %s", name, strings.Join(validNames, ", "))
}

// Detect returns the first cloud whose AZs are named like all the racks. It returns false if there is no such cloud, or
// if there are no racks.
func (l List) Detect(racks []string) (Cloud, bool) {
	if len(racks) == 0 {
		return Cloud{}, false
	}
	for _, cloud := range l.Clouds {
		if cloud.hasZones(racks) {
			return cloud, true
		}
	}
	return Cloud{}, false
}

// Managed returns the managed service that a broker's host name belongs to, or false if it belongs to none.
func (l List) Managed(host string) (Service, bool) {
	for _, service := range l.Services {
		if service.hostName.MatchString(host) {
			return service, true
		}
	}
	return Service{}, false
}
