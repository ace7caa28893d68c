package writer

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/internal/test/kit/testjournal"
	"github.com/ha/doozer/journal"
)

// Each error stays until its own part works again, and the status shows all of them.
func TestComponentErrors(t *testing.T) {
	s := newState("", "")
	for _, what := range status.Components() {
		s.markFailing(what, errors.New("no "+string(what)))
		assert.Equal(t, 1.0, s.failingGauge(what))
	}

	h := s.get(time.Now())
	assert.Equal(t,
		"cluster: no cluster; disk: no disk; follow: no follow; id: no id; keeper: no keeper; report: no report; "+
			"space: no space; verify: no verify",
		h.ErrorText())
	s.markWorking(status.Disk)
	s.markWorking(status.Report)
	s.setClusterRev(5, "node", time.Now())
	s.setDurable(5, []*journal.Record{})
	h = s.get(time.Now())
	assert.Equal(t, "id: no id; keeper: no keeper; space: no space; verify: no verify", h.ErrorText())
	assert.Equal(t, 0.0, s.failingGauge(status.Disk))
	assert.Equal(t, 1.0, s.failingGauge(status.Snapshot))
	s.markWorking(status.Snapshot)
	s.markWorking(status.Space)
	s.markWorking(status.ID)
	s.markWorking(status.Verify)
	assert.Equal(t, "id: no id; keeper: no keeper; space: no space; verify: no verify", h.ErrorText()) // a copy
	h = s.get(time.Now())
	assert.Equal(t, "", h.ErrorText())
	s.markFailing(status.Disk, errors.New(strings.Repeat("x", 10_000)))
	h = s.get(time.Now())
	assert.Equal(t, len("disk: ")+maxErrorText, len(h.ErrorText()))
}

// A report is wanted when users' files changed, not for those of the cluster or reports.
func TestReportWanted(t *testing.T) {
	s := newState("/ctl/backup/a", "")
	change := func(path string) []*journal.Record {
		return []*journal.Record{{Rev: 1, Changes: []*journal.Change{{Path: path}}}}
	}
	for _, c := range []struct {
		path string
		want bool
	}{{"/ctl/node/x/applied", false}, {"/ctl/backup/a", false}, {"/backup/b", true}, {"/ctlx", true}, {"/x", true}} {
		s.setDurable(5, change(c.path))
		rev, wanted := s.toReport()
		assert.Equal(t, int64(5), rev)
		assert.Equal(t, c.want, wanted, c.path)
	}

	s.setDurable(6, nil)
	_, wanted := s.toReport()
	assert.T(t, wanted)
	_, wanted = s.toReport()
	assert.T(t, !wanted)
}

// The lag is how far, and for how long, the disk has been behind what the cluster had.
func TestLag(t *testing.T) {
	s := newState("", "")
	s.setDurable(100, nil)
	at := time.Now()
	s.setClusterRev(100, "n", at)
	assert.Equal(t, 0.0, s.get(at.Add(time.Hour)).LagSeconds)
	s.setClusterRev(150, "n", at)
	h := s.get(at.Add(10 * time.Second))
	assert.T(t, h.LagRevs == 50 && h.LagSeconds == 10, h)
	s.setClusterRev(200, "n", at.Add(5*time.Second))
	s.setDurable(160, nil)
	h = s.get(at.Add(10 * time.Second))
	assert.T(t, h.LagRevs == 40 && h.LagSeconds == 10, h)
	s.setDurable(200, nil)
	h = s.get(at.Add(20 * time.Second))
	assert.T(t, h.LagRevs == 0 && h.LagSeconds == 0, h)
}

// The status tells how often the journal itself says that changes are missing; a first segment says
// nothing.
func TestGapsOfJournal(t *testing.T) {
	dir := t.TempDir()
	assert.Equal(t, nil, testjournal.MakeAll(dir))
	for name, want := range map[string]int{"good": 0, "gap": 1} {
		a, err := journal.Read(filepath.Join(dir, name))
		assert.Equal(t, nil, err)
		s := newState("", "")
		s.readArchive(a)
		assert.Equal(t, want, s.get(time.Now()).JournalGaps)
		s.addGap()
		h := s.get(time.Now())
		assert.T(t, h.JournalGaps == want+1 && h.Gaps == 1, h)
	}
}

func TestLagOfBackupThatIsCutOff(t *testing.T) {
	s, at := newState("", ""), time.Now()
	s.contact = at.Add(-time.Hour)
	s.setDurable(100, nil)
	s.setClusterRev(100, "n", at)
	s.markFailing(status.Cluster, errors.New("no answer"))
	h := s.get(at.Add(time.Minute))
	assert.T(t, h.LagSeconds == 60 && h.LastContact.Equal(at), h)

	s.setClusterRev(100, "n", at.Add(time.Minute))
	h = s.get(at.Add(time.Minute))
	assert.T(t, h.LagSeconds == 0 && h.LastContact.IsZero(), h)
}
