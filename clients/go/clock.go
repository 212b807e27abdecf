// The clock of all deadlines. Unlike time.Now, it counts the time in which a Linux machine is suspended.

package lockmgr

import (
	"sync/atomic"
	"time"
)

// Timers stand still while the machine is suspended, so a wait for a deadline reads the clock this often.
const resumeCheck = 250 * time.Millisecond

var (
	originSinceBoot = sinceBoot()
	origin          = time.Now()
	// Tests add to this time, because they cannot suspend the machine.
	skipped atomic.Int64
)

// now returns a time that may only be compared with other results of now.
func now() time.Time {
	return origin.Add(sinceBoot() - originSinceBoot + time.Duration(skipped.Load()))
}

// untilCheck returns how long a timer for the deadline may run.
func untilCheck(deadline time.Time) time.Duration { return min(deadline.Sub(now()), resumeCheck) }
