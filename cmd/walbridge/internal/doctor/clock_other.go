//go:build !linux

package doctor

func (ck *checker) checkClock() {
	ck.warn("clock", "verify that NTP is enabled", "synchronization is only checked on Linux")
}
