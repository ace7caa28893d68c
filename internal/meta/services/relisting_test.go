package services

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

func TestRegistrationsAreNoLocks(t *testing.T) {
	check := func(path string) []store.Step { return []store.Step{{Kind: store.Check, Path: path}} }
	for name, c := range map[string]struct {
		path string
		rev  int64
		more []store.Step
		want bool
	}{
		"a library's registration":      {"/services/web/a", store.Missing, check(ctl.Drained + "/services/web/a"), true},
		"in another directory":          {"/workers/a", store.Missing, check(ctl.Drained + "/workers/a"), true},
		"while it is unhealthy":         {ctl.Unhealthy + "/workers/a", store.Missing, check(ctl.Drained + "/workers/a"), true},
		"a plain write":                 {"/services/web/a", store.Clobber, nil, true},
		"a plain write of a user":       {"/services/web/a", store.Clobber, check(ctl.Users + "/ann"), true},
		"a plain write elsewhere":       {"/locks/a", store.Clobber, nil, false},
		"created if missing":            {"/services/db/primary", store.Missing, nil, false},
		"created if missing, by a step": {"/services/db/primary", store.Clobber, check("/services/db/primary"), false},
		"the mark of another file":      {"/services/db/primary", store.Missing, check(ctl.Drained + "/services/db/a"), false},
		"a place in a queue":            {"/services/db/S-1", store.Clobber, nil, false},
	} {
		steps := append(c.more,
			store.Step{Kind: store.Check, Path: ctl.Sessions + "/S", Rev: store.Clobber},
			store.Step{Kind: store.Set, Path: c.path, Rev: c.rev},
			store.Step{Kind: store.Set, Path: ctl.Links + c.path, Value: []byte("S"), Rev: store.Clobber})
		assert.Equal(t, c.want, Registers(steps, c.path, "S"), name)
	}
}

func TestRelistingEndsWhenLocksAreGranted(t *testing.T) {
	for begun, want := range map[string]bool{
		"": false, "A A 1": false, "A A 1 serving": false, "A B 1": false,
		"A B 1 serving": true, "A B 1 serving granting": false,
	} {
		assert.Equal(t, want, IsRelisting([]byte(begun)), begun)
	}
}
