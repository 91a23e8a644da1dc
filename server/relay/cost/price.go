// Package cost holds cloud list prices and computes the cost of traffic, requests and storage.
package cost

import (
	"cmp"
	_ "embed"
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
)

// Item is a billable quantity.
type Item int

// Writes and Reads are request counts; all other items are in bytes.
const (
	CrossZone       Item = iota // cross-AZ bytes between brokers
	Writes                      // requests that write an object
	Reads                       // requests that read from one
	Written                     // bytes written to a bucket
	Read                        // bytes read from a bucket
	BucketCrossZone             // bytes read from a bucket in another zone
	StoredMonth                 // bytes kept for a month
	items
)

// Month is the billing month.
const Month = 730 * time.Hour

const gigabyte = 1 << 30 // cloud providers bill in GiB

// units holds each item's key in prices.yaml, the quantity that its price applies to, and its description.
var units = [items]struct {
	name     string
	quantity float64
	doc      string
}{
	CrossZone:       {"cross_az_gb", gigabyte, "1 GB of cross-AZ traffic, egress plus ingress"},
	Writes:          {"write_1000", 1000, "1,000 write requests"},
	Reads:           {"read_1000", 1000, "1,000 read requests"},
	Written:         {"written_gb", gigabyte, "1 GB written, excluding request charges"},
	Read:            {"read_gb", gigabyte, "1 GB read, excluding request charges"},
	BucketCrossZone: {"bucket_cross_az_gb", gigabyte, "the surcharge for 1 GB read from another AZ"},
	StoredMonth:     {"stored_gb_month", gigabyte, "1 GB stored for a month"},
}

// Doc describes the item's billing unit.
func (i Item) Doc() string { return units[i].doc }

// String returns the item's key in prices.yaml.
func (i Item) String() string { return units[i].name }

// MarshalText implements encoding.TextMarshaler.
func (i Item) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (i *Item) UnmarshalText(name []byte) error {
	var names []string
	for item := range items {
		if item.String() == string(name) {
			*i = item
			return nil
		}
		names = append(names, item.String())
	}
	return fmt.Errorf("%q: must be one of %s", name, strings.Join(names, ", "))
}

// Usage holds the quantity of each Item.
type Usage [items]float64

// Price is an item's price in US dollars per billing unit.
type Price struct {
	USD float64 `json:"usd"`
	// Date is the day on which Source listed the price, as YYYY-MM-DD, or YYYY-MM if it gives only the month.
	Date   string `json:"date,omitempty"`
	Source string `json:"source"`
}

// Prices holds one cloud's prices. Unknown prices are absent.
type Prices map[Item]Price

// Dollars returns the cost of u. Items with an unknown price count as free; see Unknown.
func (p Prices) Dollars(u Usage) (sum float64) {
	for i, n := range u {
		sum += n / units[i].quantity * p[Item(i)].USD
	}
	return sum
}

// Unknown returns the items without a price.
func (p Prices) Unknown() (unknown []Item) {
	for i := range items {
		if _, ok := p[i]; !ok {
			unknown = append(unknown, i)
		}
	}
	return unknown
}

// Replace overrides prices from a YAML file with lines like "cross_az_gb: 0.015". On error, p may be partly updated.
func (p Prices) Replace(file string) error {
	b, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	var overrides map[string]*float64
	if err := yaml.Unmarshal(b, &overrides); err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	for name, usd := range overrides {
		var item Item
		if err := item.UnmarshalText([]byte(name)); err != nil {
			return fmt.Errorf("%s: %w", file, err)
		}
		if usd == nil || *usd < 0 {
			return fmt.Errorf("%s: %s: must be a number of dollars, 0 or more", file, name)
		}
		p[item] = Price{USD: *usd, Source: file}
	}
	return nil
}

// Class is a storage class.
type Class string

const (
	// Zonal buckets are S3 Express One Zone and GCS Rapid.
	Zonal Class = "zonal"
	// Regional buckets are S3 Standard and regional GCS: slower, with more expensive requests and no per-GB charge.
	Regional Class = "regional"
)

// Storage is the class and the prices of a daemon's buckets. The prices may be incomplete.
type Storage struct {
	Class  Class
	Prices Prices
}

// AssumedPrices returns complete prices: an unknown one is that of the same class in AWS us-east-1.
func (s Storage) AssumedPrices() Prices {
	aws, _ := ListPrices().Cloud("aws-us-east-1")
	prices := aws.Prices[cmp.Or(s.Class, Zonal)]
	maps.Copy(prices, s.Prices)
	return prices
}

// Cloud is a provider or region with the prices of each storage class.
type Cloud struct {
	Name   string
	Prices map[Class]Prices
	racks  *regexp.Regexp
}

// Service is a managed Kafka service, where the agent cannot be installed.
type Service struct {
	Name, Source string
	hosts        *regexp.Regexp
}

//go:embed prices.yaml
var pricesYAML []byte

// List holds the known clouds and managed services.
type List struct {
	Clouds   []Cloud
	Services []Service
}

// ListPrices returns a new copy of the built-in price list.
func ListPrices() List {
	var file struct {
		Clouds []struct {
			Name, Racks             string
			Prices, Zonal, Regional Prices
		}
		Managed []struct{ Name, Hosts, Source string }
	}
	if err := yaml.UnmarshalWithOptions(pricesYAML, &file, yaml.Strict()); err != nil {
		panic(err) // The file is embedded, so this is a bug.
	}
	var l List
	anchored := func(expression string) *regexp.Regexp { return regexp.MustCompile("^(?:" + expression + ")$") }
	for _, c := range file.Clouds {
		cloud := Cloud{Name: c.Name, racks: anchored(c.Racks), Prices: map[Class]Prices{Zonal: {}, Regional: {}}}
		for class, own := range map[Class]Prices{Zonal: c.Zonal, Regional: c.Regional} {
			maps.Copy(cloud.Prices[class], c.Prices)
			maps.Copy(cloud.Prices[class], own)
		}
		l.Clouds = append(l.Clouds, cloud)
	}
	for _, m := range file.Managed {
		l.Services = append(l.Services, Service{Name: m.Name, Source: m.Source, hosts: anchored(m.Hosts)})
	}
	return l
}

// Cloud returns the named cloud, or an error that lists the valid names.
func (l List) Cloud(name string) (Cloud, error) {
	var names []string
	for _, c := range l.Clouds {
		if c.Name == name {
			return c, nil
		}
		names = append(names, c.Name)
	}
	return Cloud{}, fmt.Errorf("%q: must be one of %s", name, strings.Join(names, ", "))
}

// Detect returns the first cloud whose AZ naming scheme matches all racks.
func (l List) Detect(racks []string) (Cloud, bool) {
	i := slices.IndexFunc(l.Clouds, func(c Cloud) bool {
		return len(racks) > 0 && !slices.ContainsFunc(racks, func(r string) bool { return !c.racks.MatchString(r) })
	})
	if i < 0 {
		return Cloud{}, false
	}
	return l.Clouds[i], true
}

// Managed returns the managed service, if any, that a broker's host name belongs to.
func (l List) Managed(host string) (Service, bool) {
	for _, s := range l.Services {
		if s.hosts.MatchString(host) {
			return s, true
		}
	}
	return Service{}, false
}
