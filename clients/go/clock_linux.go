package lockmgr

import (
	"time"

	"golang.org/x/sys/unix"
)

func sinceBoot() time.Duration {
	var reading unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &reading); err != nil {
		panic("lockmgr: cannot read CLOCK_BOOTTIME: " + err.Error()) // Every kernel that Go supports has this clock.
	}
	return time.Duration(reading.Nano())
}
