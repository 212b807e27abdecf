//go:build !linux

package lockmgr

import "time"

var loaded = time.Now()

// sinceBoot is the monotonic clock here. Only differences between its results count.
func sinceBoot() time.Duration { return time.Since(loaded) }
