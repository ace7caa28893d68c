package client

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// A note can have the output of a health check, so only the readers of the instance may see it.
func TestCloseWithNoteNotesOnlyItsOwnFile(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		n := startCluster(t, 1, steadyConfig())[0]
		c, ctx := dialClient(t, Config{}, n.Started.Addr), shortContext(t)
		register := func(id string) *Registration {
			r, err := c.Register(ctx, "/services/web", id, []byte("10.0.0.1"))
			assert.Equal(t, nil, err)
			return r
		}
		listed, replaced := register("listed"), register("replaced")
		defer register("replaced").Close(ctx)
		unhealthy := registerChecked(t, c, "unhealthy", "10.0.0.1", newSwitchedCheck("it starts").check())
		expectFiles(t, n, "unhealthy", "", "it starts")

		from := n.Store.View().Applied() + 1
		for _, r := range []*Registration{listed, replaced, unhealthy} {
			assert.Equal(t, nil, r.CloseWithNote(ctx, []byte("disk full")))
		}
		var noted, cleared []string
		for ev, err := range c.PastChanges(ctx, "/**", from, n.Store.View().Applied()) {
			assert.Equal(t, nil, err)
			if string(Note(ev.Fields)) == "disk full" {
				noted = append(noted, ev.Path)
			}
			if ev.Del && origin.Of(ev.Fields).Author == "" {
				cleared = append(cleared, ev.Path)
			}
		}
		files := []string{"/services/web/listed", ctl.Unhealthy + "/services/web/unhealthy"}
		assert.Equal(t, []string{ctl.Links + files[0], ctl.Links + files[1]}, noted)
		for _, file := range files {
			assert.T(t, slices.Contains(cleared, file), "the cluster has not deleted", file)
		}
		_, rev := n.Store.View().Stat("/services/web/replaced")
		assert.T(t, rev > 0, "the successor's file is gone")
	})
}
