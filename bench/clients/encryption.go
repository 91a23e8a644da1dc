package clients

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/walbridge/walbridge/server/frame"
)

// Encryption relays a bulk load that a small machine can carry, with and without relay.encryption. A reload switches
// between them without changing the route, so each round has several short, interleaved windows.
var Encryption = Scenario{bulkLoad{25e6, 64, bulkPartitions}, false, false, (*Relay).measureEncryption}

func (r *Relay) measureEncryption(ctx context.Context) (err error) {
	leader := r.bed.Zones[0]
	defer func() { err = errors.Join(err, leader.SetEncryption(true)) }() // The other scenarios need the default.
	for _, encrypted := range []bool{true, false, false, true} {
		if err := leader.SetEncryption(encrypted); err != nil {
			return err
		}
		if err := r.awaitFrame(ctx, encrypted); err != nil {
			return err
		}
		if err := r.measureBulk(ctx); err != nil {
			return err
		}
		samples := r.results.filter(CPU)[0].Walbridge
		r.results.add(EncryptionCPU, "encryption", encrypted, samples[len(samples)-1])
	}
	return nil
}

// awaitFrame waits until a bucket receives a frame that is, or is not, encrypted.
func (r *Relay) awaitFrame(ctx context.Context, encrypted bool) error {
	ctx, cancel := context.WithTimeout(ctx, rampUpTimeout)
	defer cancel()
	var found atomic.Bool
	for _, bucket := range r.bed.Buckets {
		bucket.Intercept(func(content []byte) []byte {
			f, err := frame.DecodeIndex(content)
			if err == nil && f.Size() > recordBytes && f.Index.GetEntries()[0].GetEncrypted() == encrypted { // No probe.
				found.Store(true)
				cancel()
			}
			return content
		})
		defer bucket.Intercept(nil)
	}
	if <-ctx.Done(); !found.Load() {
		return fmt.Errorf("no frame with encrypted=%t was stored: %w", encrypted, context.Cause(ctx))
	}
	return nil
}
