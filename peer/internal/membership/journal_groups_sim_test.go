package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// A simulation of Keepers with one log, in virtual time. A write is agreed on while a majority of
// the members in force is alive. A change of the members comes into force a moment later. Each
// journal reports what it has on disk. Each node has a tree of its own. A node that was paused has
// an old one, until it catches up or writes.

const inForceAfter = 100 * time.Millisecond

type keeperWorld struct {
	t  *testing.T
	st *store.Store // has everything that was agreed on

	mu      sync.Mutex
	log     []store.Entry
	alive   map[consensus.ID]*keeperNode
	configs []consensus.Membership
	changed time.Time // when the latest members were agreed on
	diskOff bool      // no journal writes
}

// keeperNode is a node with its Keeper and its journal.
type keeperNode struct {
	*keeperWorld
	k       *Keeper
	st      *store.Store
	paused  chan struct{} // closed when the node goes on; nil: it is not paused
	journal string
	changes chan struct{}
	gaveUp  atomic.Bool
	leave   context.CancelFunc
	kill    context.CancelFunc
}

// recoveredFrom in a list of journals says that the cluster continues an older one. Its journal
// groups follow.
const recoveredFrom = "after ROOT: "

// newKeeperWorld starts the members of a cluster, with these journals. Those of a recovered cluster
// are not written yet.
func newKeeperWorld(t *testing.T, journals ...string) *keeperWorld {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	w := &keeperWorld{t: t, st: st, alive: make(map[consensus.ID]*keeperNode)}
	w.apply(ctl.ID, handshake.NewID())
	if groups, ok := strings.CutPrefix(journals[len(journals)-1], recoveredFrom); ok {
		journals = journals[:len(journals)-1]
		w.diskOff = true
		w.apply(ctl.Begun, "ROOT OTHER 1")
		w.apply(ctl.Journals, strings.ReplaceAll(groups, "/", "\n"))
		w.apply(ctl.ID, handshake.NewID())
	}

	for i, journal := range journals {
		n := w.newNode(journal)
		w.apply(ctl.NodeFile(n.k.Me.ID, ctl.Addr), n.k.Me.Addr)
		w.apply(ctl.NodeFile(n.k.Me.ID, ctl.Journal), journal)
		w.apply(ctl.SlotFile(fmt.Sprint(i)), n.k.Me.ID)
	}

	w.configs = []consensus.Membership{{Members: registry.Members(st.View())}}
	for _, n := range w.alive {
		n.run()
	}
	return w
}

func (w *keeperWorld) apply(path, value string) {
	m, err := store.EncodeSet(path, []byte(value), store.Clobber)
	assert.Equal(w.t, nil, err)
	w.mu.Lock()
	defer w.mu.Unlock()
	assert.Equal(w.t, nil, w.applyMutation(m))
}

// applyMutation applies a write. The caller has the mutex.
func (w *keeperWorld) applyMutation(m []byte) error {
	seqn := w.st.View().Applied() + 1
	w.log = append(w.log, store.Entry{Seqn: seqn, Mutation: m})
	err := w.st.Apply(w.log[seqn-1:], seqn, nil)[0]
	for _, n := range w.alive {
		if n.paused == nil {
			n.applyLog()
		}
	}
	return err
}

// applyLog brings a node's tree up to date. The caller has the mutex.
func (n *keeperNode) applyLog() {
	done := n.st.View().Applied()
	rest := n.log[done:]
	if len(rest) > 0 {
		n.st.Apply(rest, int64(len(n.log)), nil)
	}
	if !slices.ContainsFunc(rest, concernsMembers) {
		return
	}
	select {
	case n.changes <- struct{}{}:
	default:
	}
}

// concernsMembers reports whether a node checks its membership at once after a change. It does so
// as peer.applier does, so not after those below ctl.Recovery.
func concernsMembers(e store.Entry) bool {
	return bytes.Contains(e.Mutation, []byte(ctl.Slots)) || bytes.Contains(e.Mutation, []byte(ctl.Nodes))
}

func (w *keeperWorld) newNode(journal string) *keeperNode {
	st, err := store.New(store.Config{})
	assert.Equal(w.t, nil, err)
	n := &keeperNode{keeperWorld: w, st: st, journal: journal, changes: make(chan struct{}, 1)}
	n.applyLog()
	id := handshake.NewID()

	// nothing answers there
	me := &handshake.Identity{
		ID:      id,
		Addr:    "no port of " + id,
		Journal: journal,
		Alpha:   50,
		Secrets: new(access.Secrets),
	}

	n.k = New(Config{
		Node:    n,
		Me:      me,
		Store:   st,
		Log:     slog.New(slog.DiscardHandler),
		Changed: n.changes,
		GiveUp:  func(error) { n.gaveUp.Store(true) },
		Pulse:   time.Hour,
		Timeout: 3 * time.Second,
		Drain:   10 * time.Second,
		Now:     func() int64 { return time.Now().UnixNano() },
		Copies:  snapshot.NewCopies(func() int64 { return time.Now().UnixNano() }),
	})
	w.alive[me.ID] = n
	return n
}

// start starts a node, with the journal of that name next to it.
func (w *keeperWorld) start(journal string) *keeperNode {
	w.mu.Lock()
	n := w.newNode(journal)
	w.mu.Unlock()
	n.run()
	return n
}

func (n *keeperNode) run() {
	ctx, kill := context.WithCancel(n.t.Context())
	serving, leave := context.WithCancel(ctx)
	n.kill, n.leave = kill, leave
	go n.k.Run(ctx, serving)
	go n.k.RemoveDeadNodes(ctx)
	go n.writeJournal(ctx)
}

func (n *keeperNode) stop() {
	n.mu.Lock()
	delete(n.alive, n.k.Me.ID)
	n.mu.Unlock()
	n.kill()
}

// pause stops a node for a time, as a suspended machine does. The node goes on with the tree that
// it had.
func (n *keeperNode) pause(d time.Duration) {
	n.mu.Lock()
	paused := make(chan struct{})
	n.paused = paused
	n.mu.Unlock()
	time.Sleep(d)
	close(paused)
	time.Sleep(staleFor)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.paused = nil
	n.applyLog()
}

// staleFor is how long a node that was paused has its old tree, unless it catches up or writes
// before.
const staleFor = 200 * time.Millisecond

// isPaused reports whether a node is paused. The caller has the mutex.
func (n *keeperNode) isPaused() bool {
	select {
	case <-n.paused: // never, if it is nil
		return false
	default:
		return n.paused != nil
	}
}

// awaitResume returns with the mutex when the node is not paused.
func (n *keeperNode) awaitResume() {
	n.mu.Lock()
	for n.isPaused() {
		paused := n.paused
		n.mu.Unlock()
		<-paused
		n.mu.Lock()
	}
}

// writeJournal reports the revision that the journal has on disk, whenever that has grown by more
// than such reports.
func (n *keeperNode) writeJournal(ctx context.Context) {
	if n.journal == "" {
		return
	}
	last, now, seen := "", "", int64(-1)
	for ctx.Err() == nil {
		time.Sleep(20 * time.Millisecond)
		n.mu.Lock()
		off := n.diskOff
		n.mu.Unlock()
		v := n.st.View()
		if v.Applied() != seen {
			now, seen = fingerprint(v), v.Applied()
		}
		if off || now == last {
			continue
		}
		id, _ := v.Get(ctl.ID)
		m, _ := store.EncodeSet(ctl.Saved+"/"+n.journal, formatSaved(v.Rev(), string(id)), store.Clobber)
		if _, err := n.Write(ctx, m); err == nil {
			last = now
		}
	}
}

// fingerprint changes with every file but the reports of journals.
func fingerprint(v store.View) string {
	var b strings.Builder
	g, _ := store.CompileGlob("/**")
	v.Walk(g, func(path string, _ []byte, rev int64) bool {
		if !strings.HasPrefix(path, ctl.Saved) {
			fmt.Fprint(&b, path, rev, " ")
		}
		return true
	})
	return b.String()
}

func (n *keeperNode) Retire(context.Context) time.Duration { return 0 }

func (n *keeperNode) Abstain(context.Context) int64 { return n.st.View().Applied() }

// IsSaved reports whether the journals have the file that tests write last.
func (n *keeperNode) IsSaved(int64) bool {
	_, last := n.st.View().Get("/last")
	return recovery.Durable(n.st.View()) >= last
}

func (n *keeperNode) Sync(context.Context) error {
	n.awaitResume()
	defer n.mu.Unlock()
	n.applyLog()
	return nil
}

// Write applies a mutation as peer.node does.
func (n *keeperNode) Write(ctx context.Context, mutation []byte) (int64, error) {
	if n.k.IsGuarded(mutation) {
		return n.k.ChangeMembers(ctx, mutation, n.k.Node.WriteChecked)
	}
	return n.WriteChecked(ctx, mutation)
}

func (n *keeperNode) WriteChecked(ctx context.Context, mutation []byte) (int64, error) {
	for ctx.Err() == nil {
		if rev, err, ok := n.tryWrite(mutation); ok {
			return rev, err
		}
		time.Sleep(10 * time.Millisecond)
	}
	return 0, ctx.Err()
}

func (n *keeperNode) tryWrite(mutation []byte) (rev int64, err error, ok bool) {
	n.awaitResume()
	defer n.mu.Unlock()
	if count, quorum := n.countAlive(); count < quorum {
		return 0, nil, false
	}

	before := n.keeperWorld.st.View()
	err = n.applyMutation(mutation)
	n.applyLog()
	v := n.st.View()
	if members := registry.Members(v); !slices.Equal(members, registry.Members(before)) {
		n.configs = append(n.configs[len(n.configs)-1:], consensus.Membership{From: v.Applied(), Members: members})
		n.changed = time.Now()
		if !statusOf(before).Allows(recovery.JournalsOf(v, members)) {
			n.t.Errorf("members %v with journals %v are against the Sets %v",
				members, statusOf(v).Members, groupsText(before))
		}
	}
	return v.Applied(), err, true
}

func groupsText(v store.View) string {
	text, _ := v.Get(ctl.Journals)
	return strings.ReplaceAll(string(text), "\n", "/")
}

// countAlive returns how many members in force are alive, and how many are needed.
func (w *keeperWorld) countAlive() (count, quorum int) {
	if len(w.configs) > 1 && time.Since(w.changed) >= inForceAfter {
		w.configs = w.configs[1:]
	}
	members := w.configs[0].Members
	for _, id := range members {
		if n := w.alive[id]; n != nil && !n.isPaused() {
			count++
		}
	}
	return count, len(members)/2 + 1
}

func (n *keeperNode) Cluster(ctx context.Context) (c Cluster, ok bool) {
	n.awaitResume()
	defer n.mu.Unlock()
	count, quorum := n.countAlive()
	c = Cluster{
		Info:    consensus.Info{Now: time.Now().UnixNano(), Applied: n.st.View().Applied(), Quorum: quorum},
		Configs: slices.Clone(n.configs),
		View:    n.st.View(),
	}

	for _, id := range n.configs[0].Members {
		m := consensus.MemberInfo{ID: id, Applied: c.Applied, Links: count, Heard: c.Now}
		if other := n.alive[id]; other == nil || other.isPaused() {
			m.Links, m.Suspect = 0, true
		}
		c.Members = append(c.Members, m)
		c.Member = c.Member || id == n.k.Me.ID
	}

	for id := range n.alive {
		c.Linked = append(c.Linked, id)
		if !slices.Contains(n.configs[0].Members, id) {
			c.Followers = append(c.Followers, consensus.MemberInfo{ID: id, Applied: c.Applied, Links: count})
		}
	}
	c.Writable = c.Member
	return c, ctx.Err() == nil
}

// await waits until the members have these journals, with these journal groups.
func (w *keeperWorld) await(what, journals, groups string) {
	w.t.Helper()
	now := ""
	for range 2000 {
		v := w.st.View()
		now = strings.Join(slices.Sorted(slices.Values(statusOf(v).Members)), " ") + " by " + groupsText(v)
		if now == journals+" by "+groups {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
	w.t.Fatalf("%s: %s, expected %s by %s", what, now, journals, groups)
}

// awaitSlot waits until a node has a slot.
func (w *keeperWorld) awaitSlot(n *keeperNode) {
	w.t.Helper()
	for end := time.Now().Add(time.Minute); !registry.HasSlot(w.st.View(), n.k.Me.ID); time.Sleep(soon) {
		assert.T(w.t, time.Now().Before(end), "no slot for", n.journal)
	}
}

// deleteSlot has a client of one node delete the slot of another one.
func (w *keeperWorld) deleteSlot(at, of *keeperNode) {
	w.t.Helper()
	slot, _ := registry.SlotOf(w.st.View(), of.k.Me.ID)
	m, err := store.EncodeDel(slot.Path, slot.Rev)
	assert.Equal(w.t, nil, err)
	_, err = at.Write(w.t.Context(), m)
	assert.Equal(w.t, nil, err)
}

func (w *keeperWorld) nodeOf(journal string) *keeperNode {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.alive {
		if n.journal == journal {
			return n
		}
	}
	w.t.Fatal("no node has the journal " + journal)
	return nil
}

func (w *keeperWorld) endAll() {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, n := range w.alive {
		n.kill()
	}
}

// inWorld runs f in virtual time, and ends all nodes.
func inWorld(t *testing.T, f func(t *testing.T, w *keeperWorld), journals ...string) {
	synctest.Test(t, func(t *testing.T) {
		w := newKeeperWorld(t, journals...)
		defer time.Sleep(time.Second) // until all goroutines have ended
		defer w.endAll()
		f(t, w)
	})
}

// Members that were paused for longer than the timeout are replaced, and come back as spares. They
// wake at all moments of their replacement, and with a tree from before it.
func TestPausedMembersReturn(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		w.start("D")
		replaced := 0
		for i := range 12 {
			time.Sleep(time.Minute)
			n := w.nodeOf(statusOf(w.st.View()).Members[i%3])
			n.pause(2900*time.Millisecond + time.Duration(i)*90*time.Millisecond)
			time.Sleep(time.Minute)
			v := w.st.View()
			if !registry.HasSlot(v, n.k.Me.ID) {
				replaced++
			}
			members := strings.Join(slices.Sorted(slices.Values(statusOf(v).Members)), " ")
			assert.Equal(t, members, groupsText(v))
			assert.Equal(t, 3, len(registry.Members(v)))
			assert.T(t, n.k.isRegistered(v))
		}
		t.Logf("%d times, a member had lost its slot", replaced)
		assert.T(t, replaced > 3 && replaced < 12, replaced)
	}, "A", "B", "C")
}

// A slot can name a node that is not registered. The slot becomes free, whether that node still runs or
// not.
func TestLostSlotHeals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		w.apply(ctl.SlotFile("8"), handshake.NewID())
		w.mu.Lock()
		old := w.newNode("old") // its Keeper does nothing
		old.kill = func() {}
		w.mu.Unlock()
		w.apply(ctl.SlotFile("9"), old.k.Me.ID)
		w.start("D")
		w.start("E")
		w.await("other nodes take them", "A B C D E", "A B C D E")
	}, "A", "B", "C")
}

func TestGroupsFollowMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		assert.T(t, recovery.IsRecorded(w.st.View()))
		w.nodeOf("C").stop()
		time.Sleep(time.Minute)
		w.await("a dead member stays", "A B C", "A B C")
		w.awaitSlot(w.start("C"))
		w.start("D")
		w.nodeOf("B").stop()
		w.await("a spare takes its place", "A C D", "A C D")
		w.start("B")
		time.Sleep(time.Minute)
		w.await("no slot is free", "A C D", "A C D")

		none := w.start("")
		w.nodeOf("B").stop()
		w.nodeOf("A").stop()
		time.Sleep(time.Minute)
		w.await("a node without a journal stays a spare", "A C D", "A C D")
		assert.T(t, strings.Contains(none.k.Reason(), "no journal"), none.k.Reason())

		began := time.Now()
		w.awaitSlot(w.start("E"))
		assert.T(t, time.Since(began) < time.Second, "the member has been silent for long", time.Since(began))
		w.await("a late spare takes its place", "C D E", "C D E")
	}, "A", "B", "C")
}

// While the journals are not written, no node with another journal becomes a member.
func TestGroupsAwaitJournals(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		spare := w.start("D")
		time.Sleep(time.Second)
		w.mu.Lock()
		w.diskOff = true
		w.mu.Unlock()
		w.nodeOf("B").stop()
		time.Sleep(time.Minute)
		w.await("the groups stay", "A B C", "A B C")
		w.mu.Lock()
		w.diskOff = false
		w.mu.Unlock()
		w.awaitSlot(spare)
	}, "A", "B", "C")
}

// Dead members keep their journals until their slots are deleted.
func TestGroupsShrinkWithSlots(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C D E", "A B C D E")
		a, d, e := w.nodeOf("A"), w.nodeOf("D"), w.nodeOf("E")
		d.stop()
		e.stop()
		time.Sleep(time.Minute)
		w.await("dead members stay", "A B C D E", "A B C D E")
		for _, n := range []*keeperNode{e, d, w.nodeOf("C"), w.nodeOf("B")} {
			w.deleteSlot(a, n)
			rest, _, _ := strings.Cut("A B C D E", " "+n.journal)
			w.await("a slot is deleted", rest, rest)
		}
	}, "A", "B", "C", "D", "E")
}

// A stored tree can have a free slot and a smaller journal group, since members of early releases freed
// their slots when they stopped. The members complete such a change, and begin none.
func TestFreedSlotsAndSmallerGroups(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C D", "A B C D")
		leave := func(journal string) {
			n := w.nodeOf(journal)
			n.leave()
			n.k.awaitStop(t.Context()) // as Leave does, or the node could take the slot again
			slot, _ := registry.SlotOf(w.st.View(), n.k.Me.ID)
			_, err := n.WriteChecked(t.Context(), mustEncode(t, slot.Path, ""))
			assert.Equal(t, nil, err)
			time.Sleep(time.Second)
			n.stop()
		}
		w.apply(ctl.Journals, "A B C D\nA B C")
		time.Sleep(time.Second)
		leave("D")
		w.await("the change is completed", "A B C", "A B C")
		leave("C")
		time.Sleep(time.Minute)
		w.await("the journal of a free slot counts", "A B", "A B C")
		w.start("C")
		w.await("it returns", "A B C", "A B C")
		w.start("D")
		w.await("so does the other one", "A B C D", "A B C D")
	}, "A", "B", "C", "D")
}

// A node gives up if another one has taken its slot with a copy of its journal.
func TestReplacedByCopy(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		time.Sleep(time.Second)
		original := w.nodeOf("C")
		clone := w.start("C") // it gets no answer from the original
		w.awaitSlot(clone)
		time.Sleep(time.Second)
		assert.T(t, original.gaveUp.Load() && !clone.gaveUp.Load())
		assert.T(t, !original.k.isRegistered(w.st.View()))
	}, "A", "B", "C")
}

func TestClientsChangeMembers(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("recovery turns on", "A B C", "A B C")
		spare := w.start("D")
		time.Sleep(time.Second)
		a := w.nodeOf("A")
		slot, _ := registry.SlotOf(w.st.View(), a.k.Me.ID)
		set := func(value string, rev int64) error {
			m, err := store.EncodeSet(slot.Path, []byte(value), rev)
			assert.Equal(t, nil, err)
			assert.T(t, a.k.IsGuarded(m))
			_, err = a.Write(t.Context(), m)
			return err
		}

		assert.Equal(t, store.ErrRevMismatch, set(spare.k.Me.ID, store.Missing))
		assert.Equal(t, nil, set(spare.k.Me.ID, slot.Rev))
		w.await("a spare replaces a member", "B C D", "B C D")
		none := w.start("")
		time.Sleep(time.Second)
		err := set(none.k.Me.ID, store.Clobber)
		var late *groupsError
		assert.T(t, errors.As(err, &late), err)
		assert.T(t, strings.Contains(err.Error(), "no journal"), err)
	}, "A", "B", "C")
}

// A recovered cluster keeps its members until it serves clients. It does so when the journals have
// its founding record on disk.
func TestRecoveredClusterBegins(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		w.await("it changes nothing", "A B C", "A B C")
		w.start("D")
		w.nodeOf("C").stop()
		time.Sleep(time.Minute)
		w.await("a dead member stays", "A B C", "A B C")
		assert.T(t, !recovery.IsRecorded(w.st.View()))
		assert.T(t, strings.Contains(w.nodeOf("A").k.Reason(), "on disk"), w.nodeOf("A").k.Reason())
		w.mu.Lock()
		w.diskOff = false
		w.mu.Unlock()
		w.await("the spare replaces it", "A B D", "A B D")
		id, first := w.st.View().Get(ctl.ID)
		time.Sleep(time.Minute)
		begun, _ := w.st.View().Get(ctl.Begun)
		assert.Equal(t, fmt.Sprintf("ROOT %s %d serving granting", id, first), string(begun))
	}, "A", "B", "C", recoveredFrom+"A B C")
}

// Clients of a recovered cluster wait only for its journals: first for the tree, and then for the
// founding record.
func TestRecoveredClusterServesSoon(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		time.Sleep(300 * time.Millisecond)
		w.mu.Lock()
		w.diskOff = false
		w.mu.Unlock()
		begun := time.Now()
		for !recovery.IsServing(w.st.View()) {
			time.Sleep(10 * time.Millisecond)
		}
		assert.T(t, time.Since(begun) <= 300*time.Millisecond, time.Since(begun))
	}, "A", recoveredFrom+"A")
}

// A recovered cluster that began during a change of the journal groups has the members of both. It
// deletes the slot that the recovery has made.
func TestRecoveredWithTwoGroups(t *testing.T) {
	inWorld(t, func(t *testing.T, w *keeperWorld) {
		slot, _ := registry.SlotOf(w.st.View(), w.nodeOf("C").k.Me.ID)
		w.apply(recovery.SurplusSlot("C"), slot.ID)
		m, err := store.EncodeDel(slot.Path, slot.Rev)
		assert.Equal(t, nil, err)
		w.mu.Lock()
		assert.Equal(t, nil, w.applyMutation(m))
		w.diskOff = false
		w.mu.Unlock()
		w.await("the replaced member leaves again", "A B D", "A B D")
		assert.Equal(t, 3, len(registry.Slots(w.st.View())))
	}, "A", "B", "C", "D", recoveredFrom+"A B C/A B D")
}

// stopInOrder stops nodes as a signal does, and returns how long it took until all had ended.
func (w *keeperWorld) stopInOrder(nodes ...*keeperNode) time.Duration {
	began := time.Now()
	var stopping sync.WaitGroup
	for _, n := range nodes {
		stopping.Go(func() {
			n.leave()
			n.k.Leave(w.t.Context(), func(context.Context) { time.Sleep(500 * time.Millisecond) })
			n.stop()
		})
	}
	stopping.Wait()
	return time.Since(began)
}

func TestAllStopWithJournals(t *testing.T) {
	for _, journals := range []string{"A", "A B", "A B C", "A B C D", "A B C D E"} {
		inWorld(t, func(t *testing.T, w *keeperWorld) {
			w.await("recovery turns on", journals, journals)
			time.Sleep(time.Second)
			w.apply("/last", "1")
			_, last := w.st.View().Get("/last")
			var nodes []*keeperNode
			for journal := range strings.FieldsSeq(journals) {
				nodes = append(nodes, w.nodeOf(journal))
			}
			took := w.stopInOrder(nodes...)
			t.Logf("%s: stopped within %v", journals, took)
			assert.T(t, took < 5*time.Second, journals, took)
			assert.T(t, recovery.Durable(w.st.View()) >= last, journals)
			assert.Equal(t, strings.ReplaceAll(journals, " ", ""), strings.ReplaceAll(groupsText(w.st.View()), " ", ""),
				"the Sets stay")
		}, strings.Fields(journals)...)
	}
}

// One member after the other is restarted. The members and their journals stay as they are.
func TestRollingRestartWithJournals(t *testing.T) {
	for _, journals := range []string{"A B C", "A B C D"} {
		inWorld(t, func(t *testing.T, w *keeperWorld) {
			w.await("recovery turns on", journals, journals)
			for journal := range strings.FieldsSeq(journals) {
				took := w.stopInOrder(w.nodeOf(journal))
				t.Logf("%s of %s: stopped within %v", journal, journals, took)
				assert.T(t, took < 4*time.Second, journals, took)
				time.Sleep(5 * time.Second)
				w.await("it keeps its slot", journals, journals)
				w.awaitSlot(w.start(journal))
				time.Sleep(time.Second)
			}
		}, strings.Fields(journals)...)
	}
}
