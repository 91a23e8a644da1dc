package replay

import (
	"crypto/sha256"
	"encoding/binary"
	"hash"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
)

// digest summarizes the first records of a partition.
type digest struct {
	records int64
	// omitted is the number of leading records that are only counted.
	omitted int64
	hash    hash.Hash
}

func newDigest(omitted int64) *digest { return &digest{omitted: omitted, hash: sha256.New()} }

func (d *digest) equals(other *digest) bool {
	return slices.Equal(d.hash.Sum(nil), other.hash.Sum(nil))
}

// add hashes everything that a replay keeps of a record.
func (d *digest) add(r *kgo.Record) {
	d.records++
	if d.records <= d.omitted {
		return
	}
	d.writeNumber(r.Timestamp.UnixMilli())
	d.writeBytes(r.Key)
	d.writeBytes(r.Value)
	d.writeNumber(int64(len(r.Headers)))
	for _, header := range r.Headers {
		d.writeBytes([]byte(header.Key))
		d.writeBytes(header.Value)
	}
}

func (d *digest) writeNumber(n int64) { d.hash.Write(binary.AppendVarint(nil, n)) }

func (d *digest) writeBytes(b []byte) {
	if b == nil {
		d.writeNumber(-1)
		return
	}
	d.writeNumber(int64(len(b)))
	d.hash.Write(b)
}
