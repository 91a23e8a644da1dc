package doctor

import "golang.org/x/sys/unix"

// checkClock checks that the kernel considers its clock synchronized; see adjtimex(2).
func (ck *checker) checkClock() {
	const remedy = "run chrony or systemd-timesyncd; object names and request signatures depend on the time"
	var clock unix.Timex
	state, err := unix.Adjtimex(&clock)
	switch {
	case err != nil:
		ck.skip("clock", "not checked: cannot read the synchronization state: %v", err)
	case state == unix.TIME_ERROR || clock.Status&unix.STA_UNSYNC != 0:
		ck.warn("clock", remedy, "not synchronized")
	default:
		const microsPerMilli = 1000
		ck.pass("clock", "synchronized, maximum error %d ms", clock.Maxerror/microsPerMilli)
	}
}
