//go:build !linux

package daemon

func protectMemory() error { return nil }
