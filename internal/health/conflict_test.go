package health

import (
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/proto"
)

func TestSplitBrainHasACommandForEitherSide(t *testing.T) {
	f := healthy(3)
	f.Status.Recovery.Conflicts = []proto.Conflict{
		{Addr: "x:1", Cluster: "K", Own: "F", Parted: 10, Written: 12, OwnWritten: 9},
		{Addr: "y:1", Cluster: "K", Own: "F", Parted: 10, Written: 15, OwnWritten: 9},
	}
	found := fmt.Sprintf("%#v", f.conflicts())
	for _, want := range []string{
		"up to revision 10; after it, F has no writes of clients, and K has writes of its own",
		"that of F, run doozerd -follow F on the machine of x:1 and of y:1",
		"that of K, run doozerd -force-quorum -supersede on the machine of y:1",
	} {
		assert.T(t, strings.Contains(found, want), want, found)
	}
	f.Status.Recovery.Conflicts[1].Superseded = true
	found = fmt.Sprintf("%#v", f.conflicts())
	assert.T(t, strings.Contains(found, "-supersede -reverse F on the machine of y:1"), found)
}

func TestRaiseIsAskedForAfterTheConflict(t *testing.T) {
	f := healthy(3)
	f.Status.Recovery.RaiseAbove = 5
	assert.Equal(t, causeRevisions, Assess(f)[0].Cause)
	f.Status.Recovery.Conflicts = []proto.Conflict{{Addr: "x:1", Cluster: "K", Own: "F"}}
	assert.T(t, !strings.Contains(Assess(f).String(), "-raise-revisions"), Assess(f))
}

func TestUnrelatedClustersShowWhatEachHas(t *testing.T) {
	f := healthy(3)
	f.Status.Recovery.Conflicts = []proto.Conflict{{Addr: "x:1", Cluster: "K", Own: "F", Files: 812, OwnFiles: -1}}
	found := f.conflicts().String()
	for _, want := range []string{"F has no files, and K has 100 to 999 files", "-follow F", "To keep that of K, stop"} {
		assert.T(t, strings.Contains(found, want), want, found)
	}
}
