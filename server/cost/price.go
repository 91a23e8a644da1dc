// Package cost converts traffic, requests and storage into US dollars.
//
// An [Item] is something that a cloud charges for, such as write requests. A [Usage] holds a quantity of each item, and
// [Prices] a price for each item. [Prices.Dollars] multiplies the two. The clouds' list prices are in the embedded file
// prices.yaml, which [ListPrices] returns. Package costmodel predicts the usage that the relay causes.
package cost

import (
	"fmt"
	"math"
	"strings"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/walbridge/walbridge/internal/inputfile"
)

// Item is a quantity that a cloud charges for.
type Item int

const (
	// CrossZone is the bytes that one host sends to a host in another AZ.
	CrossZone Item = iota
	// Writes is the number of requests that write to a bucket.
	Writes
	// Reads is the number of requests that read from a bucket.
	Reads
	// Written is the bytes that are written to a bucket.
	Written
	// Read is the bytes that are read from a bucket.
	Read
	// BucketCrossZone is the part of Read that comes from a bucket in another AZ.
	BucketCrossZone
	// StoredMonth is the stored bytes, multiplied by the number of months for which they are stored.
	StoredMonth

	itemCount
)

// Month is the length of the clouds' billing month, which is a twelfth of 365 days.
const Month = 730 * time.Hour

// gigabyte is the number of bytes in what the clouds' price lists call a GB.
const gigabyte = 1 << 30

// billingUnit describes the amount of an item that a price applies to.
type billingUnit struct {
	// key is the item's name in prices.yaml and in a file of overrides.
	key string
	// quantity is the number of bytes or requests in one unit.
	quantity float64
}

var billingUnits = [itemCount]billingUnit{
	CrossZone:       {"cross_az_gb", gigabyte},        // 1 GB of cross-AZ traffic, egress plus ingress
	Writes:          {"write_1000", 1000},             // 1,000 write requests
	Reads:           {"read_1000", 1000},              // 1,000 read requests
	Written:         {"written_gb", gigabyte},         // 1 GB written, excluding request charges
	Read:            {"read_gb", gigabyte},            // 1 GB read, excluding request charges
	BucketCrossZone: {"bucket_cross_az_gb", gigabyte}, // the surcharge for 1 GB read from another AZ
	StoredMonth:     {"stored_gb_month", gigabyte},    // 1 GB stored for a month
}

// String returns the item's key in prices.yaml.
func (i Item) String() string { return billingUnits[i].key }

// MarshalText implements encoding.TextMarshaler.
func (i Item) MarshalText() ([]byte, error) { return []byte(i.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler. Its error lists the valid keys.
func (i *Item) UnmarshalText(key []byte) error {
	var validKeys []string
	for item := range itemCount {
		if item.String() == string(key) {
			*i = item
			return nil
		}
		validKeys = append(validKeys, item.String())
	}
	return fmt.Errorf("%q: must be one of %s", key, strings.Join(validKeys, ", "))
}

// Usage holds the quantity of each Item, in bytes or requests. A literal names the items: Usage{Writes: 1, Reads: 2}.
type Usage [itemCount]float64

// Price is the price of one billing unit of an item.
type Price struct {
	USD float64 `json:"usd"`
	// Date is the day on which Source listed the price, as YYYY-MM-DD, or as YYYY-MM if only the month is known.
	Date string `json:"date,omitempty"`
	// Source is the URL of a price list, or the path of the user's file of overrides.
	Source string `json:"source"`
	// IsAssumed reports that the real price is unknown, and that this is the price in AWS us-east-1. Output that shows
	// dollars must tell the user so.
	IsAssumed bool `json:"assumed,omitempty"`
}

// Prices holds the prices of one storage class in one cloud. It has no entry for an item whose price is unknown.
type Prices map[Item]Price

// Dollars returns the cost of a usage, which is the sum over all items of
//
//	quantity / quantity per billing unit × dollars per billing unit
//
// An item with an unknown price counts as free, so check [Prices.Unknown] first.
func (p Prices) Dollars(usage Usage) float64 {
	var dollars float64
	for item := range itemCount {
		units := usage[item] / billingUnits[item].quantity
		dollars += units * p[item].USD
	}
	return dollars
}

// Unknown returns the items that have no price.
func (p Prices) Unknown() []Item {
	var unknown []Item
	for item := range itemCount {
		_, hasPrice := p[item]
		if !hasPrice {
			unknown = append(unknown, item)
		}
	}
	return unknown
}

// Assumed returns the items whose price is an assumption; see [Price.IsAssumed].
func (p Prices) Assumed() []Item {
	var assumed []Item
	for item := range itemCount {
		if p[item].IsAssumed {
			assumed = append(assumed, item)
		}
	}
	return assumed
}

// assumeMissing copies the prices that p lacks from a reference, and marks the copies as assumed.
func (p Prices) assumeMissing(reference Prices) {
	for _, item := range p.Unknown() {
		price, hasPrice := reference[item]
		if hasPrice {
			price.IsAssumed = true
			p[item] = price
		}
	}
}

// Replace overrides prices with those in a YAML file, which has lines such as "cross_az_gb: 0.015". Its errors include
// the path. After an error, some of the prices may have been replaced.
func (p Prices) Replace(path string) error {
	content, err := inputfile.ReadText(path, inputfile.YAML)
	if err != nil {
		return err
	}
	// A key without a value decodes to nil, and must not be taken for a price of zero.
	var overrides map[string]*float64
	err = yaml.Unmarshal(content, &overrides)
	if err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}
	for key, usd := range overrides {
		var item Item
		err = item.UnmarshalText([]byte(key))
		if err != nil {
			return fmt.Errorf("%s: %w", path, err)
		}
		if usd == nil || *usd < 0 || math.IsNaN(*usd) || math.IsInf(*usd, 0) {
			return fmt.Errorf("%s: %s: must be a number of dollars, 0 or more", path, key)
		}
		p[item] = Price{USD: *usd, Source: path}
	}
	return nil
}
