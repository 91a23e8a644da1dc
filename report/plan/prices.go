package plan

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/walbridge/walbridge/report/cluster"
	"github.com/walbridge/walbridge/server/cost"
)

// gigabyte is the number of bytes in what a cloud's bill calls a GB.
const gigabyte = 1 << 30

// OverridePrices replaces some prices of a cloud. The cross-AZ price applies to all storage classes, and the other prices
// apply only to the given class.
func OverridePrices(cloud cost.Cloud, class cost.Class, overrides cost.Prices) {
	maps.Copy(cloud.Prices[class], overrides)
	crossAZPrice, hasCrossAZPrice := overrides[cost.CrossZone]
	if hasCrossAZPrice {
		for _, prices := range cloud.Prices {
			prices[cost.CrossZone] = crossAZPrice
		}
	}
}

// CompletePrices makes sure that a cloud has all prices of at least one storage class. The bill needs only the cross-AZ price,
// so that price must be known. The prices of buckets are assumed if neither class has all of them.
func CompletePrices(cloud cost.Cloud, c cluster.Cluster) error {
	_, hasCrossAZPrice := cloud.Prices[cost.Zonal][cost.CrossZone]
	if !hasCrossAZPrice {
		return errors.New("cannot detect the cloud from the racks " + strings.Join(c.Zones(), ", ") + ": pass --cloud, or pass " +
			`--prices with a file that has the dollars per GB of cross-AZ traffic, such as "cross_az_gb: 0.02"`)
	}
	if len(cloud.Prices[cost.Zonal].Unknown()) > 0 && len(cloud.Prices[cost.Regional].Unknown()) > 0 {
		for class, prices := range cloud.Prices {
			cloud.Prices[class] = cost.Storage{Class: class, Prices: prices}.AssumedPrices()
		}
	}
	return nil
}

// describeSource returns the source and the date of a price.
func describeSource(price cost.Price) string {
	return strings.TrimSuffix(price.Source+", "+price.Date, ", ")
}

// describeBucketPrices returns a sentence with the prices of one storage class, under the names that --prices accepts.
func describeBucketPrices(class cost.Class, prices cost.Prices) string {
	var entries []string
	for _, item := range slices.Sorted(maps.Keys(prices)) {
		if item != cost.CrossZone {
			amount := strconv.FormatFloat(prices[item].USD, 'f', -1, 64) // Unlike %g, this never uses an exponent.
			entries = append(entries, fmt.Sprintf("%v $%s", item, amount))
		}
	}
	sentence := fmt.Sprintf("The prices of %s buckets are %s.", class, strings.Join(entries, ", "))
	assumed := prices.Assumed()
	if len(assumed) > 0 {
		sentence += fmt.Sprintf(" Of these, %s are assumed to be those of AWS us-east-1; pass your own with --prices and "+
			"--bucket-class %s.", listItems(assumed), class)
	}
	return sentence
}

func listItems(items []cost.Item) string {
	var names []string
	for _, item := range items {
		names = append(names, item.String())
	}
	return strings.Join(names, ", ")
}
