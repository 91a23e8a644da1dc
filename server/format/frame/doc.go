// Package frame implements the storage format specified in docs/reference/format.md: object names, extents, and the encoding,
// decoding and scanning of frames.
//
// An object is a sequence of frames. A frame consists of a fixed header, an index, and sections of unmodified record
// batches. Positions are relative to the start of the frame, so its bytes do not depend on its location, which is
// recorded in an [Extent].
//
// The package does no I/O. Its functions are safe for concurrent use and never modify values that they have returned.
package frame
