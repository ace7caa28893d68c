package nodesim

import (
	"cmp"
	"errors"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer"
)

const permitPath = journalDir + "/" + peer.BootstrapPermit

// writePermits allows some hosts to found an empty cluster.
func (r *rivals) writePermits(hosts string) {
	for _, name := range hosts {
		p := r.hosts[name].disk.Start()
		r.must(cmp.Or(p.MkdirAll(journalDir, 0o700), fsenv.WriteFile(p, permitPath, nil, 0o600)))
		p.Kill()
	}
}

func TestClusterIsFoundedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(firstDay))
		r := &rivals{world: newWorld(on(layout{members: 3, ledger: true, bootstrapOnce: true}), 0), t: t}
		defer r.closeAndCheck(t)
		r.writePermits("abc")
		r.must(r.begin())
		r.load.close()

		r.doSteps(emptyDisk.on("b"), start.on("b"), expectWhole.on(""))
		_, err := r.hosts['a'].disk.Start().Stat(permitPath)
		r.expect(errors.Is(err, fs.ErrNotExist), "a member keeps its permit")

		// The founder has a new permit, and a disk has hidden those of the others for a day.
		r.admin.Close()
		r.doSteps(emptyDisk.on("abc"), cutPower.on(backupHost))
		r.writePermits("bc")
		time.Sleep(25 * time.Hour)
		r.writePermits("a")
		r.doSteps(start.on("abc"), seconds(5), expectDecision.on("abc"))
		r.writePermits("bc")
		r.doSteps(expectServing.on("abc"))
	})
}
