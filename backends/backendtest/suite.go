// Package backendtest is the conformance suite for stores, with one check for every rule of package backends. Every
// store, every decorator and the quorum run it, so that each can replace another.
//
//	func TestConformance(t *testing.T) {
//		backendtest.Run(t, func(t *testing.T) backends.Bucket { return mem.New(mem.Options{}) })
//	}
//
// Stores may differ in four ways, and the suite adapts to them: the number and length of Appends per object, whether
// they can seal (both in Caps), whether an object exists before its first Append, and whether Create or the first Append
// returns ErrExists.
//
// The package also exports the helpers that the backends' own tests share.
package backendtest

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/walbridge/walbridge/backends"
)

// timeout limits a check, so that a store that ignores its ctx fails only this check, not the whole test binary.
const timeout = 2 * time.Minute

// check is one rule. It takes a testing.TB so that the suite's own test can watch it fail.
type check struct {
	name string
	run  func(testing.TB, backends.Bucket)
}

var checks = []check{
	{"Create/Exists", createExists},
	{"Create/ExistsEmpty", createExistsEmpty},
	{"Create/Concurrent", createConcurrent},
	{"Create/Empty", createEmpty},
	{"Create/OutlivesCtx", createOutlivesCtx},
	{"Append/Readable", appendReadable},
	{"Append/Many", appendMany},
	{"Append/Large", appendLarge},
	{"Append/Checksum", appendChecksum},
	{"Append/Untouched", appendUntouched},
	{"Append/AfterClose", appendAfterClose},
	{"Append/AfterDelete", appendAfterDelete},
	{"Append/TooMany", appendTooMany},
	{"Append/TooLarge", appendTooLarge},
	{"ReadAt/Range", readRange},
	{"ReadAt/NotFound", readNotFound},
	{"ReadAt/Confined", readConfined},
	{"List/Recursive", listRecursive},
	{"List/Boundaries", listBoundaries},
	{"List/Size", listSize},
	{"List/Many", listMany},
	{"List/Stop", listStop},
	{"List/DeleteDuring", listDeleteDuring},
	{"Dirs", dirs},
	{"Delete/Gone", deleteRemovesObjects},
	{"Delete/Directory", deleteDirectory},
	{"Delete/Many", deleteMany},
	{"Seal/EndsAppends", sealEndsAppends},
	{"Seal/Confined", sealConfined},
	{"Seal/Race", sealRace},
	{"Names/Invalid", namesInvalid},
	{"Names/Valid", namesValid},
	{"Ctx/Ended", contextDone},
	{"Caps/Constant", capsConstant},
	{"Concurrency", concurrency},
}

// Run checks the Buckets that open returns. Each check opens a new one, which must be empty, and closes it.
func Run(t *testing.T, open func(t *testing.T) backends.Bucket) {
	probe := open(t)
	caps := probe.Caps()
	require.NoError(t, probe.Close(), "Close of the Bucket")
	// A test cannot exceed a limit that is this high, or observe a Seal that has no effect.
	isOutOfReach := map[string]bool{
		"Append/TooMany":   caps.Appends > countedAppends,
		"Append/TooLarge":  caps.MaxAppend > largeAppend,
		"Seal/EndsAppends": !caps.Seals,
		"Seal/Race":        !caps.Seals,
	}
	for _, c := range checks {
		if isOutOfReach[c.name] {
			continue
		}
		t.Run(c.name, func(t *testing.T) {
			b := open(t)
			c.run(t, b)
			require.NoError(t, b.Close(), "Close of the Bucket")
		})
	}
}

func capsConstant(t testing.TB, b backends.Bucket) {
	before := b.Caps()
	require.Positive(t, before.Appends)
	require.Positive(t, before.MaxAppend)
	Put(t, b, "caps/a", pattern("a", 10))
	require.Equal(t, before, b.Caps())
}
