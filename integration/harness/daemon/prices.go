package daemon

import (
	"fmt"
	"maps"
	"os"

	"github.com/walbridge/walbridge/server/cost"
)

// WriteAWSPrices writes a file for relay.prices with the list prices of AWS us-east-1, except for some overrides. A fake S3
// bucket has a custom endpoint, so a daemon has no list prices for it.
func WriteAWSPrices(path string, class cost.Class, overrides cost.Prices) error {
	prices := cost.Storage{Class: class}.AssumedPrices()
	maps.Copy(prices, overrides)
	var content []byte
	for item, price := range prices {
		content = fmt.Appendf(content, "%v: %.12f\n", item, price.USD)
	}
	return os.WriteFile(path, content, 0o644)
}
