package archive

import (
	"testing"

	"github.com/walbridge/walbridge/backends"
	"github.com/walbridge/walbridge/backends/backendtest"
	"github.com/walbridge/walbridge/server/backup/catalog/catalogtest"
)

func TestConformance(t *testing.T) {
	backendtest.Run(t, func(t *testing.T) backends.Bucket {
		return &TieredBucket{catalogtest.New(t).Quorum(), catalogtest.New(t).Quorum()}
	})
}
