package subcmd

import (
	"context"
	"io"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"
)

func TestHungHookIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var said strings.Builder
		inv := NewInvocation(nil, io.Discard, &said)
		err := inv.RunHook(t.Context(), Hook{"-reload", 2 * time.Minute}, func(ctx context.Context) error {
			<-ctx.Done()
			return nil
		})
		assert.Equal(t, ExitLate, ReportError(&said, err))
		assert.Equal(t, `doozer: -reload still runs after 10s, and changes wait for it (-reload-timeout limits that)
doozer: -reload still runs after 1m10s, and changes wait for it (-reload-timeout limits that)
doozer: -reload did not end within 2m0s
`, said.String())
	})
}
