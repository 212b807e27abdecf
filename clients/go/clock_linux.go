package lockmgr

import (
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func sinceBoot() time.Duration {
	var reading unix.Timespec
	// With unix.ClockGettime, the scheduler would expect the call to block, and could put the goroutine last in its queue.
	if _, _, err := unix.RawSyscall(unix.SYS_CLOCK_GETTIME, unix.CLOCK_BOOTTIME, uintptr(unsafe.Pointer(&reading)), 0); err != 0 {
		panic("lockmgr: cannot read CLOCK_BOOTTIME: " + err.Error()) // Every kernel that Go supports has this clock.
	}
	return time.Duration(reading.Nano())
}
