//go:build !linux

package doctor

func (ck *checker) checkClock() {
	ck.skip("clock", "synchronization is only checked on Linux")
}
