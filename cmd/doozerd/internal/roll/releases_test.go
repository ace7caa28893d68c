package roll

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// No flag lets a roll pass a running node that is too old, wherever that node is in the plan.
func TestOldNodeStopsRoll(t *testing.T) {
	for _, c := range []struct {
		version string
		rights  proto.Rights
		runs    string // the release in the refusal; "": the roll succeeds
	}{
		{"v1.10.0", proto.RightsAdmin, "v1.10.0"},
		{"v0.0.0-20991231.e4814d0", "", "v0.0.0-20991231.e4814d0"},
		{"(devel)", "", "a release before 1.11.0"},
		{"", "", "a release before 1.11.0"},
		{"v1.11.0", proto.RightsAdmin, ""},
		{"our-own-build", proto.RightsAdmin, ""},
	} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			s.editStatus = func(host string, st *proto.Status) {
				if host == "c" {
					st.Version, st.Rights = c.version, c.rights
				}
			}
			cfg := s.config("new")
			if c.runs == "" {
				mustRoll(t, cfg)
				assert.Equal(t, "zabc", s.restarts)
				return
			}

			dryRun, noLock, without := cfg, cfg, cfg
			dryRun.DryRun, noLock.NoLock, without.Without = true, true, []string{"c"}
			for _, cfg := range []Config{cfg, dryRun, noLock, without} {
				assert.Equal(t, "c:8046 runs "+c.runs+": stop all nodes, or roll to 1.11.0 first\n"+
					"See doozer help doc/upgrade.md#from-an-older-release\nNothing was changed", fmt.Sprint(Run(t.Context(), cfg)))
			}
			assert.Equal(t, []any{"", 0}, []any{s.restarts, len(s.onDisk)})
		})
	}
}

func TestOldPackageStopsRoll(t *testing.T) {
	for _, host := range []string{"c", "z"} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			cfg := s.config("new")
			cfg.Shell = func(ctx context.Context, c Command) error {
				if c.Host == host && slices.Contains(c.Args, "-v") {
					fmt.Fprintln(c.Stdout, "doozerd v1.10.0 (linux)")
					return nil
				}
				return s.run(ctx, c)
			}
			require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), host+" has the package of v1.10.0: install 1.11.0")
			assert.Equal(t, []any{"", 0}, []any{s.restarts, len(s.onDisk)})
		})
	}
}

// A roll does not begin if a restarted node would wait for the cluster's format.
func TestLowFormatStopsRoll(t *testing.T) {
	for _, c := range []struct{ installed, file, want string }{
		{"v1.12.0", "", "the cluster has format 0"},
		{"v1.12.0", `{"path":"/ctl/format","value":"3 next 4"}`, "the cluster has format 3"},
		{"v1.12.0", `{"path":"/ctl/format","value":"4"}`, ""},
		{"v1.11.0", "", ""},
	} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			cfg := s.config("new")
			cfg.Shell = func(ctx context.Context, cmd Command) error {
				switch {
				case slices.Contains(cmd.Args, "-v"):
					fmt.Fprintln(cmd.Stdout, cmd.Args[0], c.installed, "(linux)")
				case slices.Contains(cmd.Args, "/ctl/format"):
					fmt.Fprintln(cmd.Stdout, c.file)
				default:
					return s.run(ctx, cmd)
				}
				return nil
			}
			if c.want == "" {
				mustRoll(t, cfg)
				return
			}
			require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), c.want)
			assert.Equal(t, []any{"", 0}, []any{s.restarts, len(s.onDisk)})
		})
	}
}
