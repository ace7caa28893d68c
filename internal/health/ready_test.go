package health

import (
	"slices"
	"testing"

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
