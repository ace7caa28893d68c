package health

import (
	"slices"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func isReady(st *proto.Status) bool {
	return !slices.ContainsFunc(Readiness(st), func(c Check) bool { return c.Why != "" && !c.Warning })
}

func TestReadinessAgreesWithVerdictOnQuorum(t *testing.T) {
	for bits := range 1 << 6 { // each of two members may be silent, suspect and cut off
		f := healthy(3)
		for i, own := range []int{bits, bits >> 3} {
			m := &f.Status.Members[i+1]
			m.HeardMS, m.Suspect, m.Links = int64(own&1)*silence.Milliseconds(), own&2 != 0, 3-own&4/2
		}
		wrong := Well
		if isReady(f.Status) {
			wrong = Down
		}
		assert.NotEqual(t, wrong, Assess(f).State(), f.Status.Members)
	}
}

func TestNodeWithExpiredCertificateStaysReady(t *testing.T) {
	f := healthy(1)
	addCertificate(&f, "a:1", false, -1)
	assert.T(t, isReady(f.Status), Readiness(f.Status))
	worst := Assess(f)[0]
	assert.Equal(t, []any{Down, "certificate"}, []any{worst.State, worst.Cause.Name})
}

// With -fill 10s, heartbeats are 2.5 s apart.
func TestRareHeartbeatsAreNoFault(t *testing.T) {
	f := healthy(3)
	f.Status.Members[1].HeardMS, f.Status.Members[2].HeardMS = 2500, 2500
	assert.T(t, isReady(f.Status), Readiness(f.Status))
	assert.Equal(t, Well, Assess(f).State())
}

func TestChecksOfReadiness(t *testing.T) {
	for _, c := range []struct {
		change func(st *proto.Status)
		fails  string // the name of the only check that fails
	}{
		{func(st *proto.Status) { st.Joining = true }, "membership"},
		{func(st *proto.Status) { st.Joining, st.Leaving = true, true }, "leaving"},
		{func(st *proto.Status) { st.Recovery.Closed = "it waits" }, "recovery"},
		{func(st *proto.Status) { st.Recovery.BehindMS = time.Hour.Milliseconds() }, "journals"},
	} {
		st := healthy(3).Status
		c.change(st)
		var failed []string
		for _, check := range Readiness(st) {
			if check.Why != "" {
				failed = append(failed, check.Name)
			}
		}
		assert.Equal(t, []string{c.fails}, failed)
		assert.T(t, !isReady(st), c.fails)
	}
}

func TestEtcdCheck(t *testing.T) {
	for want, st := range map[string]*proto.EtcdStatus{
		"the node runs without -etcd": nil,
		"doozer-etcd starts":          {},
		"the port is in use":          {Problem: "the port is in use"},
		"":                            {Serves: true},
	} {
		assert.Equal(t, Check{Name: "etcd", Why: want}, EtcdCheck(st))
	}
}

func TestStartingNodeWaitsForLinks(t *testing.T) {
	linked, unlinked := healthy(3).Status, healthy(3).Status
	linked.Hears = hearing{"A": {"B", "C"}, "B": {"A", "C"}, "C": {"A", "B"}}
	unlinked.Hears = hearing{"A": {"B"}, "B": {"A", "C"}}
	start := time.Now()

	var waits FirstLinks
	assert.Equal(t, "it has no link yet to C", waits.Check(unlinked, start).Why)
	assert.T(t, waits.Check(unlinked, start.Add(linksWithin-1)).fails(), "the wait has ended early")
	assert.Equal(t, "", waits.Check(unlinked, start.Add(linksWithin)).Why)

	var passed FirstLinks
	assert.Equal(t, "", passed.Check(linked, start).Why)
	assert.Equal(t, "", passed.Check(unlinked, start).Why, "a later loss of a link leaves the node ready")
}
