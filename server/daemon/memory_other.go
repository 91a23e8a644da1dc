//go:build !linux

package daemon

func protectMemory() error { return nil }

func limitDataSegment(uint64) error { return nil }
