package roll

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

// An upgrade that would lock out readers asks before the first restart, and names the setting.
func TestRollNamesLostReaders(t *testing.T) {
	for _, c := range []struct {
		running, user string
		closes, asks  bool
	}{
		{"v1.10.0", "web", true, true},
		{"v1.10.0", "@group", true, false},
		{"v1.10.0", "web", false, false},
		{"v1.11.0", "web", true, false},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newSite()
			s.editStatus = func(_ string, st *proto.Status) { st.Version = c.running }
			cfg := s.config("new")
			cfg.UsersCloseReads = c.closes
			cfg.Shell = func(ctx context.Context, cmd Command) error {
				if !slices.Contains(cmd.Args, "user") {
					return s.run(ctx, cmd)
				}
				_, err := fmt.Fprintf(cmd.Stdout, "{\"user\":%q}\n", c.user)
				return err
			}

			err := Run(t.Context(), cfg)
			assert.Equal(t, c.asks, err != nil && strings.Contains(err.Error(), "open-reads = true"), c, err)
			assert.Equal(t, c.asks, s.restarts == "", c, err)
		})
	}
}
