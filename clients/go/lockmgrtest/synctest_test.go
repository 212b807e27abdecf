package lockmgrtest_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"lockmgr"
	"lockmgr/lockmgrtest"
)

// The advice of docs/use/TESTING.md.
func TestWithTokenWorksInABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, lose := context.WithCancelCause(lockmgrtest.WithToken(t.Context(), 7))
		time.AfterFunc(time.Hour, func() { lose(lockmgr.ErrLost) })
		<-ctx.Done()
		if token := lockmgr.Token(ctx); token != 7 || !errors.Is(context.Cause(ctx), lockmgr.ErrLost) {
			t.Errorf("got token %d and cause %v", token, context.Cause(ctx))
		}
	})
}
