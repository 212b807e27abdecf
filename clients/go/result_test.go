// The ends of a block that only Go has.

package lockmgr

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"testing"
)

func TestResultNamesTypeOfEnd(t *testing.T) {
	for name, test := range map[string]struct {
		end       func() error
		errorType string
		panics    any
	}{
		"nil":     {func() error { return nil }, "", nil},
		"wrapped": {func() error { return fmt.Errorf("secret: %w", errors.ErrUnsupported) }, "*fmt.wrapError", nil},
		"panic":   {func() error { panic("secret") }, "panic", "secret"},
		"Goexit":  {func() error { runtime.Goexit(); return nil }, "panic", nil},
	} {
		t.Run(name, func(t *testing.T) {
			c, recovered := connect(t), make(chan any)
			var lock *Lock
			go func() {
				defer func() { recovered <- recover() }()
				_ = c.WithLock(t.Context(), t.Name(), func(ctx context.Context) error {
					lock = ctx.Value(lockKey{}).(*Lock)
					return test.end()
				}, RecordResult())
			}()
			equal(t, <-recovered, test.panics)
			equal(t, lock.finalResult().GetReturned(), test.errorType == "")
			equal(t, lock.finalResult().GetErrorType(), test.errorType)
			hold(t, c)
		})
	}
}

func TestLongErrorTypeIsCutBetweenCharacters(t *testing.T) {
	equal(t, failedWith("*"+strings.Repeat("é", 64)).GetErrorType(), "*"+strings.Repeat("é", 63))
	equal(t, failedWith(strings.Repeat("é", 64)).GetErrorType(), strings.Repeat("é", 64))
}
