package sessions

import (
	"context"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/servingtime"
	"github.com/ha/doozer/peer/internal/membership"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

// A member forgets the ages of files when it restarts. So in a cluster with journals, the members also
// write down how long they have served: see package servingtime. They do so only while files have a TTL.

// Bounds on the time between two checkpoints, which record how long the cluster has served, so that TTLs
// continue after a restart. Within the bounds, the interval is a fraction of the shortest TTL. A restart
// of all members loses at most one interval.
const (
	minCheckpointPause = 2 * time.Second
	maxCheckpointPause = 10 * time.Minute
)

// servedTime is the time in which the cluster has served, as one member knows it.
type servedTime struct {
	counted time.Duration // how long this member has been healthy, by the expirer's clock

	list servingtime.Checkpoints
	rev  int64         // the revision of ctl.Served, the file that stores the checkpoints
	seen time.Duration // the value of counted when this member first saw rev

	shortest time.Duration // a lower bound on the TTLs that continue across restarts; 0: none
}

// count adds the time up to a sample at which this member is healthy, and reads the checkpoints if
// they have changed.
func (t *servedTime) count(seen sample) {
	t.counted = time.Duration(seen.now)
	if _, rev := seen.v.Get(ctl.Served); rev != t.rev {
		t.list, t.rev = servingtime.Read(seen.v)
		t.seen = t.counted
	}
}

// ageOf returns a lower bound on how long the cluster has served since f was written at revision rev.
func (t *servedTime) ageOf(f *limitedFile, rev int64) time.Duration {
	if !f.countsAcrossRestarts() {
		return 0
	}
	return t.list.Age(rev, t.counted-t.seen)
}

// countsAcrossRestarts reports whether a file's TTL continues after a restart of the members, instead of
// starting over. It starts over for a session with a lease of its own, such as a lease of etcd's API,
// because the client needs a full lease after an outage to find a node again.
func (f *limitedFile) countsAcrossRestarts() bool {
	return !strings.HasPrefix(f.path, ctl.Sessions+"/")
}

// noteLifetime lowers t.shortest to the TTL of f, if that TTL continues across restarts. The shortest
// TTL decides how often the cluster records how long it has served.
func (t *servedTime) noteLifetime(f *limitedFile) {
	if f.countsAcrossRestarts() {
		t.shortest = shorter(t.shortest, time.Duration(f.lifetime))
	}
}

// shorter returns the shorter of two TTLs. If a is 0, which means none, it returns b.
func shorter(a, b time.Duration) time.Duration {
	if a == 0 {
		return b
	}
	return min(a, b)
}

// isDue reports whether this member has to write a checkpoint of how long the cluster has served. After
// a start the pauses begin short and double, so that a cluster which restarts often still records half
// of its time. The members after the first one stand by, in case it cannot write.
func (t *servedTime) isDue(at membership.Turn) bool {
	pause := max(minCheckpointPause, min(t.shortest/servingtime.Precision, t.seen, maxCheckpointPause))
	return t.shortest > 0 && t.counted-t.seen >= pause+time.Duration(at.Delay(int64(pause)))
}

// nextCheckpoints returns the list of checkpoints to write. It adds a checkpoint for rev, the revision
// of the latest sample, and drops those that no file needs. It also updates t.shortest.
func (t *servedTime) nextCheckpoints(rev int64, files []*limitedFile) servingtime.Checkpoints {
	list := t.list.Add(rev, t.counted-t.seen)
	shortest := make([]time.Duration, len(list))
	t.shortest = 0
	for _, f := range files {
		t.noteLifetime(f)
		if i := list.Index(f.rev); i < len(list) && f.countsAcrossRestarts() {
			shortest[i] = shorter(shortest[i], time.Duration(f.lifetime))
		}
	}
	return list.Thin(shortest)
}

// writeCheckpoint writes a checkpoint if one is due. Every file must have been checked at least once, so
// that its revision is known.
func (s limitedFiles) writeCheckpoint(ctx context.Context, at membership.Turn, v store.View) {
	t := s.served
	if !t.isDue(at) || !recovery.IsOn(v) {
		return
	}
	list := t.nextCheckpoints(v.Rev(), s.queue)
	if !t.isDue(at) { // the files with short TTLs are gone, so t.shortest has grown
		return
	}

	steps := []store.Step{{Kind: store.Set, Path: ctl.Served, Value: list.Text(), Rev: max(t.rev, store.Missing)}}
	s.Wall.AddTime(v, steps)
	var rev int64
	m, err := store.EncodeStep(&steps[0])
	if err == nil {
		rev, err = s.Node.WriteChecked(ctx, m)
	}
	if err == nil {
		t.list, t.rev = list, rev
	} else {
		s.Log.Debug("the time that the cluster has served is not written", "err", err)
	}

	// The duration of this write goes into the next checkpoint. After an error, the time since the last
	// checkpoint is dropped, and this member waits a full interval before it tries again.
	t.seen = t.counted
}
