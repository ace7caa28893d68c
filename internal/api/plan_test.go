package api_test

import (
	"cmp"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lockqueue"
	"github.com/ha/doozer/internal/test/kit/alloctest"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

func del(path string) step { return step{"del", path, store.Clobber, ""} }

func (w write) from(holder proto.Request_Holder) write { w.holder = holder; return w }

// atBothPorts runs a test once for each port, each time with a new node. send returns the answer in short.
func atBothPorts(t *testing.T, name string, test func(t *testing.T, n *recorder, send func(write) string)) {
	for port, send := range map[string]func(*testing.T, *recorder, write) answer{"TCP": sendOverTCP, "HTTP": sendOverHTTP} {
		t.Run(name+" over "+port, func(t *testing.T) {
			n := newRecorder(t, "")
			stamp, _ := n.Tree.View().Stamp()
			test(t, n, func(w write) string {
				w.stamp = stamp.Append(nil)
				a := send(t, n, w)
				if a.lockWaitMS > 0 {
					a.detail = fmt.Sprint("waits ", a.lockWaitMS)
				}
				return strings.Join(strings.Fields(cmp.Or(a.reason, a.code, "ok")+" "+a.detail), " ")
			})
		})
	}
}

// padded returns the steps, followed by so many checks that no guard has room.
func padded(steps ...step) []step {
	for len(steps) < store.MaxSteps {
		steps = append(steps, check("/app/dir/x"))
	}
	return steps
}

func TestCompareAndSetNoticesDeletions(t *testing.T) {
	const deleted = "REV_MISMATCH step 2: the file was deleted"
	for name, c := range map[string]struct {
		meanwhile []step
		path      string
		want      string
	}{
		"unchanged":         {nil, "/app/old", "ok"},
		"written":           {[]step{set("/app/old")}, "/app/old", "REV_MISMATCH step 2"},
		"deleted":           {[]step{del("/app/old")}, "/app/old", deleted},
		"deleted in range":  {[]step{{"del-range", "/app/deep", -1, ""}}, "/app/deep/z", deleted},
		"never there":       {[]step{set("/app/other")}, "/app/new", "ok"},
		"came and went":     {[]step{set("/app/new"), del("/app/new")}, "/app/new", deleted},
		"deleted before":    {nil, "/app/gone", "ok"},
		"was a directory":   {[]step{set("/app/new/x"), del("/app/new/x")}, "/app/new", "ok"},
		"file, then folder": {[]step{del("/app/old"), set("/app/old/x"), del("/app/old/x")}, "/app/old", deleted},
	} {
		for _, op := range []string{"set", "del"} {
			for size, pad := range map[string]func(...step) []step{"": func(s ...step) []step { return s }, " of 512": padded} {
				atBothPorts(t, name+" "+op+size, func(t *testing.T, n *recorder, send func(write) string) {
					for _, s := range []step{set("/app/deep/z"), set("/app/gone"), del("/app/gone")} {
						assert.Equal(t, "ok", send(only(s)))
					}
					rev := n.Tree.View().Applied()
					for _, s := range c.meanwhile {
						assert.Equal(t, "ok", send(only(s)))
					}

					cas := step{op, c.path, rev, ""}
					w := only(pad(set("/app/first"), cas)...).ofUser().withID()
					assert.Equal(t, c.want, send(w))
					_, first := n.Tree.View().Get("/app/first")
					assert.Equal(t, c.want == "ok", first > 0)
					assert.Equal(t, c.want, send(w), "a retry gets the same answer")
				})
			}
		}
	}
}

func TestFirstFailedStepIsBlamed(t *testing.T) {
	atBothPorts(t, "", func(t *testing.T, n *recorder, send func(write) string) {
		rev := n.Tree.View().Applied()
		assert.Equal(t, "ok", send(only(del("/app/old"), set("/app/dir/x"))))
		deleted, written := step{"set", "/app/old", rev, ""}, step{"set", "/app/dir/x", rev, ""}
		assert.Equal(t, "REV_MISMATCH step 1: the file was deleted", send(only(deleted, written)))
		assert.Equal(t, "REV_MISMATCH step 1", send(only(written, deleted)))
	})
}

// A node that lags behind the others plans a write before it has applied the deletion.
func TestFirstFailedStepIsBlamedAfterAStalePlan(t *testing.T) {
	atBothPorts(t, "", func(t *testing.T, n *recorder, send func(write) string) {
		rev := n.Tree.View().Applied()
		assert.Equal(t, "ok", send(only(set("/app/dir/x"))))
		deletion, err := store.EncodeDel("/app/old", store.Clobber)
		assert.Equal(t, nil, err)
		n.mu.Lock()
		n.rival = deletion
		n.mu.Unlock()

		w := only(step{"set", "/app/dir/y", rev, ""}, step{"set", "/app/old", rev, ""}, step{"set", "/app/dir/x", rev, ""}).withID()
		assert.Equal(t, "REV_MISMATCH step 2: the file was deleted", send(w))
		assert.Equal(t, "REV_MISMATCH step 2: the file was deleted", send(w), "a retry gets the same answer")
	})
}

// The plan of a retry sees a file that did not exist yet at the first attempt.
func TestRetryBlamesNoFileThatWasCreatedLater(t *testing.T) {
	atBothPorts(t, "", func(t *testing.T, n *recorder, send func(write) string) {
		rev := n.Tree.View().Applied()
		assert.Equal(t, "ok", send(only(set("/app/dir/x"))))
		w := only(step{"set", "/app/new", rev, ""}, step{"set", "/app/dir/x", rev, ""}).withID()
		assert.Equal(t, "REV_MISMATCH step 2", send(w))
		assert.Equal(t, "ok", send(only(set("/app/new"))))
		assert.Equal(t, "REV_MISMATCH step 2", send(w))
	})
}

func TestTakenLocksWaitForTheirHolder(t *testing.T) {
	const (
		holder, waiter = "HHHHHHHHHHHHHHHHHHHHHHHHHH", "WWWWWWWWWWWWWWWWWWWWWWWWWW"
		lock           = "/app/lock"
		entry, second  = lock + "/" + holder + "-1", lock + "/" + waiter + "-1"
		file           = ctl.Sessions + "/" + holder
		self           = proto.Request_SELF_HOLDS

		revoked, free, kept = "revoked", "free", "kept"
		waits, held         = "ok waits 6000", "LOCK_HELD step 1"
	)
	owned := func(path, session string) write {
		return only(step{"set", path, 0, session}, step{"set", ctl.Links + path, -1, session})
	}
	deleteDir := step{"del-range", lock, -1, ""}
	overwrite := only(set(entry))

	for name, c := range map[string]struct {
		isSilent bool    // the holder does not identify itself
		ownsMore string  // a further file of its session
		writes   []write // all but the last one must succeed
		want     string  // the beginning of the last answer
		state    string
	}{
		"session":                     {writes: []write{only(del(file))}, want: waits, state: revoked},
		"session by another user":     {writes: []write{only(del(file)).ofUser()}, want: waits, state: revoked},
		"session and its lease":       {writes: []write{only(del(file), del(ctl.Links+file))}, want: waits, state: revoked},
		"session and entry":           {ownsMore: "/app/x", writes: []write{only(del(entry), del(file))}, want: waits, state: revoked},
		"session with other files":    {ownsMore: "/app/x", writes: []write{only(del(file))}, want: waits, state: revoked},
		"other files of another user": {ownsMore: "/x", writes: []write{only(del(file)).ofUser()}, want: "PERMISSION_DENIED", state: kept},
		"lease of another user":       {writes: []write{only(step{"set", ctl.Links + file, -1, "for 1h0m0s"}).ofUser()}, want: "PERMISSION_DENIED", state: kept},
		"own session":                 {writes: []write{only(del(file)).from(self)}, want: "ok", state: free},
		"session now":                 {writes: []write{only(del(file)).from(proto.Request_STOPPED)}, want: "ok", state: free},
		"session, then now":           {writes: []write{only(del(file)), only(del(file)).from(proto.Request_STOPPED)}, want: "ok", state: free},
		"session, then now with a TTL": {
			writes: []write{
				only(del(file)), only(step{"set", ctl.Links + entry, -1, "for 1h0m0s"}).from(self),
				only(del(file)).from(proto.Request_STOPPED),
			}, want: "ok", state: free,
		},
		"session, then now with its entry": {
			writes: []write{only(del(file)), only(del(file), del(entry)).from(proto.Request_STOPPED)}, want: "ok", state: free,
		},
		"session, then now with its range": {
			writes: []write{only(del(file)), only(del(file), deleteDir).from(proto.Request_STOPPED)}, want: "ok", state: free,
		},
		"session, then another now": {
			writes: []write{only(del(file)), only(del(ctl.Sessions + "/XXXXXXXXXXXXXXXXXXXXXXXXXX")).from(proto.Request_STOPPED)},
			want:   "ok", state: revoked,
		},

		"entry":                     {writes: []write{only(del(entry))}, want: waits, state: revoked},
		"entry by another user":     {writes: []write{only(del(entry)).ofUser()}, want: waits, state: revoked},
		"entry twice":               {writes: []write{only(del(entry)), only(del(entry))}, want: held, state: revoked},
		"entry twice at a revision": {writes: []write{only(del(entry)), only(step{"del", entry, 1 << 40, ""})}, want: held, state: revoked},
		"entry twice with an id":    {writes: []write{only(del(entry)).withID(), only(del(entry)).withID()}, want: "ok", state: revoked},
		"entry, then own":           {writes: []write{only(del(entry)), only(del(entry)).from(self)}, want: "ok", state: free},
		"entry with other files":    {ownsMore: "/app/x", writes: []write{only(del(entry))}, want: held, state: kept},
		"entry at old revision":     {writes: []write{only(step{"del", entry, 1, ""})}, want: "REV_MISMATCH step 1", state: kept},
		"own entry":                 {writes: []write{only(del(entry)).from(self)}, want: "ok", state: free},
		"entry of a waiter":         {writes: []write{only(del(second))}, want: "ok", state: kept},
		"overwrite":                 {writes: []write{overwrite}, want: held, state: kept},
		"TTL for the entry":         {writes: []write{only(step{"set", ctl.Links + entry, -1, "for 1s"})}, want: held, state: kept},
		"link of the entry":         {writes: []write{only(del(ctl.Links + entry))}, want: held, state: kept},
		"entry created twice":       {writes: []write{owned(entry, holder)}, want: "REV_MISMATCH step 1", state: kept},
		"range":                     {writes: []write{only(deleteDir)}, want: held, state: kept},
		"range of all":              {writes: []write{only(step{"del-range", "/", -1, ""})}, want: held, state: kept},
		"denied range":              {writes: []write{only(step{"del-range", "/", -1, ""}).ofUser()}, want: "PERMISSION_DENIED", state: kept},
		"range now":                 {writes: []write{only(deleteDir).from(proto.Request_STOPPED)}, want: "ok", state: free},
		"other range":               {writes: []write{only(step{"del-range", "/app/dir", -1, ""})}, want: "ok", state: kept},

		"silent holder's own entry":   {isSilent: true, writes: []write{only(del(entry))}, want: "ok", state: free},
		"silent holder's own session": {isSilent: true, writes: []write{only(del(file))}, want: "ok", state: free},
		"silent holder, other user":   {isSilent: true, writes: []write{only(del(entry)).ofUser()}, want: waits, state: revoked},
		"silent holder that runs":     {isSilent: true, writes: []write{only(del(file)).from(proto.Request_RUNS)}, want: waits, state: revoked},
		"silent holder leaves": {
			isSilent: true, writes: []write{only(del(file)).from(proto.Request_RUNS), only(del(entry))}, want: "ok", state: free,
		},
	} {
		atBothPorts(t, name, func(t *testing.T, n *recorder, send func(write) string) {
			for _, session := range []string{holder, waiter} {
				begin := only(set(ctl.Sessions + "/" + session))
				if !c.isSilent {
					begin = begin.from(self)
				}
				assert.Equal(t, "ok", send(begin))
				assert.Equal(t, "ok", send(owned(lock+"/"+session+"-1", session)))
			}
			if c.ownsMore != "" {
				assert.Equal(t, "ok", send(owned(c.ownsMore, holder)))
			}
			_, token := n.Tree.View().Get(entry)

			got := "ok"
			for _, w := range c.writes {
				assert.T(t, strings.HasPrefix(got, "ok"), got)
				got = send(w)
			}
			assert.T(t, got == c.want || c.want != "ok" && strings.HasPrefix(got, c.want), got)

			v, state := n.Tree.View(), free
			_, end := v.Get(ctl.Ended + "/" + holder)
			if _, rev := v.Get(entry); rev == token && end == store.Missing {
				state = kept
			} else if rev == token && lockqueue.RevokedTTL(v, holder, end) != "" {
				state = revoked
			}
			assert.Equal(t, c.state, state)
		})
	}
}

// A lock of 2011 has the same path for each holder, so the deletion must not hit a later one.
func TestStoppedSessionFreesOnlyItsOwnOldLock(t *testing.T) {
	const stopped, next, lock = "HHHHHHHHHHHHHHHHHHHHHHHHHH", "WWWWWWWWWWWWWWWWWWWWWWWWWW", store.OldLockDir + "/job"
	for _, successor := range []string{"", next} {
		atBothPorts(t, "successor "+successor, func(t *testing.T, n *recorder, send func(write) string) {
			assert.Equal(t, "ok", send(only(step{"set", lock, 0, stopped})))
			w := api.Write{Holder: proto.Request_STOPPED}
			steps, err := w.Plan(n.Tree, []store.Step{{Kind: store.Del, Path: ctl.Sessions + "/" + stopped, Rev: store.Clobber}})
			assert.Equal(t, nil, err)
			mutation, err := store.EncodeTxn(steps)
			assert.Equal(t, nil, err)

			if successor != "" {
				assert.Equal(t, "ok", send(only(step{"set", lock, -1, successor})))
			}
			n.Append(mutation)
			holder, _ := n.Tree.View().Get(lock)
			assert.Equal(t, successor, string(holder))
		})
	}
}

// A session can leave more locks than one transaction can delete, by its steps or by its names.
func TestStoppedSessionWithManyLocks(t *testing.T) {
	const stopped, locks = "HHHHHHHHHHHHHHHHHHHHHHHHHH", store.MaxSteps
	for name, dir := range map[string]string{"steps": "/shards", "names": strings.Repeat("/d", 10)} {
		atBothPorts(t, name, func(t *testing.T, n *recorder, send func(write) string) {
			for i := range locks {
				entry := fmt.Sprint(dir, "/", i, "/", stopped, "-1")
				mutation, err := store.EncodeTxn([]store.Step{
					{Kind: store.Set, Path: entry}, {Kind: store.Set, Path: ctl.Links + entry, Value: []byte("for 1h0m0s")},
				})
				assert.Equal(t, nil, err)
				_, results := n.Append(mutation)
				assert.Equal(t, nil, results[0])
			}
			for _, want := range []int64{store.Dir, store.Missing} {
				assert.Equal(t, "ok", send(only(del(ctl.Sessions+"/"+stopped)).from(proto.Request_STOPPED)))
				_, rev := n.Tree.View().Get(dir)
				assert.Equal(t, want, rev)
			}
		})
	}
}

func TestFileOfNamedSessionIsNoLock(t *testing.T) {
	atBothPorts(t, "", func(t *testing.T, n *recorder, send func(write) string) {
		const file = "/app/hosts/s-1"
		assert.Equal(t, "ok", send(only(set(file), step{"set", ctl.Links + file, -1, "s"})))
		assert.Equal(t, "ok", send(only(set(file)).from(proto.Request_RUNS)))
		assert.Equal(t, "ok", send(only(del(file)).from(proto.Request_RUNS)))
		_, rev := n.Tree.View().Get(session)
		assert.T(t, rev > 0)
	})
}

// A user must not gain the right to end a session by giving it an entry.
func TestPlantedEntryEndsNoSession(t *testing.T) {
	atBothPorts(t, "", func(t *testing.T, _ *recorder, send func(write) string) {
		const name = "HHHHHHHHHHHHHHHHHHHHHHHHHH"
		const file, planted = ctl.Sessions + "/" + name, "/app/mine/" + name + "-1"
		assert.Equal(t, "ok", send(only(set(file))))
		assert.Equal(t, "ok", send(only(set(planted), step{"set", ctl.Links + planted, -1, name}).ofUser()))
		assert.T(t, strings.HasPrefix(send(only(del(file)).ofUser()), "PERMISSION_DENIED"))
	})
}

func TestOrdinaryWriteIsPlannedWithoutAllocations(t *testing.T) {
	tree := newRecorder(t, "").Tree
	alloctest.Check(t, "plan", 0, 0, func() {
		var few [32]store.Step // as in the server
		steps := append(few[:0], store.Step{Kind: store.Set, Path: "/app/db-host", Rev: store.Clobber})
		w := api.Write{NoticesDeletions: true}
		needsSync := w.NeedsSync(tree.View(), steps)
		if _, err := w.Plan(tree, steps); needsSync || err != nil {
			t.Fatal(needsSync, err)
		}
	})
}
