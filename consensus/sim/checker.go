package sim

import (
	"bytes"
	"hash/maphash"
	"math/bits"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/store"
)

// config is the set of members from a seqn on.
type config struct {
	from    int64
	members []int // nodes, in the order of their ids
	set     uint64
}

// checker compares all nodes with one log, their messages with one record of each seqn, and the
// answers to clients with both.
type checker struct {
	model // the tree at the end of the log

	c       *Cluster
	base    int64
	log     []record // log[0] is for base itself
	addrs   uint64   // the nodes that have an address in the model
	configs []config // ascending; they cover all seqns above base
	ballots []ballot
}

// record is the log's entry for a seqn.
type record struct {
	id     uint32 // of the mutation; nop: 0
	code   int32
	rev    int64  // the seqn of the last mutation up to here
	sum    uint64 // the sum of the tree, see model
	events int    // how many of checker.events are up to here
}

func newChecker(c *Cluster, base int64, files []store.File, configs []config) *checker {
	k := &checker{c: c, base: base, configs: configs}
	k.seed, k.files = maphash.MakeSeed(), make(map[string]file)
	for _, f := range files {
		k.put(f.Path, f.Value, f.Rev)
		k.rev = f.Rev
	}
	k.addrs = c.registeredNodes(k.get)
	k.log = []record{{rev: k.rev, sum: k.sum}}
	return k
}

// at returns the log's record of s, which must exist.
func (k *checker) at(s int64) *record { return &k.log[s-k.base] }

func (k *checker) logEnd() int64 { return k.base + int64(len(k.log)) - 1 }

// configsFrom returns config(s), and the later ones.
func (k *checker) configsFrom(s int64) []config {
	i := len(k.configs) - 1
	for i > 0 && k.configs[i].from > s {
		i--
	}
	return k.configs[i:]
}

// configOf returns config(s). s must be at most alpha beyond the end of the log.
func (k *checker) configOf(s int64) *config { return &k.configsFrom(s)[0] }

// newestConfig returns the last known config.
func (k *checker) newestConfig() *config { return &k.configs[len(k.configs)-1] }

func (cfg *config) coordinator(s, r int64) int {
	return cfg.members[(s+r-1)%int64(len(cfg.members))]
}

func (cfg *config) majority(set uint64) bool {
	return bits.OnesCount64(set&cfg.set) > len(cfg.members)/2
}

// hasMajorities reports whether the nodes in set are a majority of every config from s on.
func (k *checker) hasMajorities(set uint64, s int64) bool {
	return !slices.ContainsFunc(k.configsFrom(s), func(cfg config) bool { return !cfg.majority(set) })
}

// membersBetween returns the members of all configs of [from, to].
func (k *checker) membersBetween(from, to int64) (set uint64) {
	for _, cfg := range k.configsFrom(from) {
		if cfg.from <= to {
			set |= cfg.set
		}
	}
	return set
}

// checkApplied is called when n applied v at each seqn of [lo, hi).
func (k *checker) checkApplied(n *node, lo, hi int64, v []byte) {
	id := idOf(v)
	if v != nil && id == 0 {
		k.c.fail("%s: applies %q at %d, which nobody proposed", n.id, v, lo)
	}

	for s := lo; s < hi && k.c.err == nil; s++ {
		k.checkLearned(n, s, id)
		switch {
		case s > k.logEnd()+1:
			k.c.fail("%s: applies %d after a gap: the log ends at %d", n.id, s, k.logEnd())
		case s == k.logEnd()+1:
			k.appendToLog(n, s, v)
		case k.at(s).id != id:
			k.c.fail("agreement: %s applies #%d at %d, where others applied #%d", n.id, id, s, k.at(s).id)
		}
	}
}

// appendToLog adds an entry to the log. n is the first node that applied it.
func (k *checker) appendToLog(n *node, s int64, v []byte) {
	rec := record{id: idOf(v)}
	if v != nil {
		if k.checkValidity(n, s, v); k.c.err != nil {
			return
		}
		o := k.c.ops[rec.id-1]
		o.loggedCode = k.apply(s, k.c.stepsOf(o.mut))
		rec.code = o.loggedCode
		if o.mut.changesMembers() {
			k.updateMembers(s + k.c.p.Alpha)
		}
	}

	rec.rev, rec.sum, rec.events = k.rev, k.sum, len(k.events)
	k.log = append(k.log, rec)
}

// updateMembers reads the nodes from the model. If there are other voters, they are a config.
func (k *checker) updateMembers(from int64) {
	k.addrs = k.c.registeredNodes(k.get)
	if set := k.c.findVoters(k.get); set != 0 && set != k.newestConfig().set {
		k.configs = append(k.configs, k.c.newConfig(from, set))
		k.c.tracef("config from %d: %v", from, k.c.nodeIDs(set))
	}
}

func (c *Cluster) newConfig(from int64, set uint64) config {
	cfg := config{from: from, set: set}
	for _, id := range c.nodeIDs(set) {
		i, _ := c.indexOf(id)
		cfg.members = append(cfg.members, i)
	}
	return cfg
}

// checkValidity checks that the mutation v may be in the log at s.
func (k *checker) checkValidity(n *node, s int64, v []byte) {
	id := idOf(v)
	if id == 0 || int(id) > len(k.c.ops) {
		k.c.fail("validity: %s applies #%d at %d, which nobody proposed", n.id, id, s)
		return
	}

	o := k.c.ops[id-1]
	switch {
	case o.loggedAt != 0:
		k.c.fail("validity: #%d is applied at %d and again at %d", id, o.loggedAt, s)
	case !o.begun || o.read || !bytes.Equal(o.bytes, v):
		k.c.fail("validity: %s applies %q at %d, which nobody proposed", n.id, v, s)
	case o.status == consensus.Readonly && o.end != 0:
		k.c.fail("validity: #%d was refused, and is applied at %d", id, s)
	case s <= o.floor:
		k.c.fail("order: #%d is applied at %d, but %d had been shown when it was proposed", id, s, o.floor)
	}
	o.loggedAt = s
	k.checkOrder(s, o)
}

// checkAnswer checks an answer of n to a client.
func (k *checker) checkAnswer(n *node, o *op) {
	switch {
	case o.read && o.status == consensus.OK:
		if n.applied < o.floor {
			k.c.fail("stale read: %s answers operation %d at %d, but %d had been shown when it began",
				n.id, o.key, n.applied, o.floor)
		}
	case o.read:
		if o.status != consensus.NoQuorum {
			k.c.fail("%s: read %d ends with status %d", n.id, o.key, o.status)
		}
	case o.status == consensus.OK:
		k.checkAcknowledged(n, o)
	case o.status == consensus.Readonly:
		if o.loggedAt != 0 {
			k.c.fail("validity: #%d was applied at %d, and is refused", o.mut.id, o.loggedAt)
		}
	case o.status != consensus.Unknown:
		k.c.fail("%s: write %d ends with status %d", n.id, o.key, o.status)
	}
	k.c.recordAnswer(o)
}

// checkAcknowledged checks that an acknowledged mutation is in the log, at the seqn and with the
// result of the answer.
func (k *checker) checkAcknowledged(n *node, o *op) {
	if o.seqn <= k.base || o.seqn > min(n.applied, k.logEnd()) {
		k.c.fail("%s: acknowledges #%d at %d, having applied %d", n.id, o.mut.id, o.seqn, n.applied)
		return
	}
	if rec := k.at(o.seqn); rec.id != o.mut.id || rec.code != o.code {
		k.c.fail("validity: %s acknowledges #%d at %d with code %d; the log has #%d, code %d there",
			n.id, o.mut.id, o.seqn, o.code, rec.id, rec.code)
	}
}

// The trees of all nodes are compared with the model, and so with each other. Each change is
// compared at once, by its result and its event. The whole tree is compared by its sum whenever all
// of it is read.

// checkChanges is called when n's store has applied its entries, with their results and
// the changes that watchers see.
func (k *checker) checkChanges(n *node, codes []int32, seen []store.Event) {
	for i, e := range n.store.entries {
		rec := k.at(e.Seqn)
		if codes[i] != rec.code {
			k.c.fail("tree: %s applies %d with code %d, the log has %d", n.id, e.Seqn, codes[i], rec.code)
		}
		for _, want := range k.events[k.at(e.Seqn-1).events:rec.events] {
			if len(seen) == 0 || seen[0].Seqn != e.Seqn || k.eventHash(&seen[0]) != want.hash {
				k.c.fail("tree: %s changed otherwise at %d: %v", n.id, e.Seqn, seen)
				return
			}
			seen = seen[1:]
		}
	}
	if len(seen) > 0 {
		k.c.fail("tree: %s changed where the log changes nothing: %v", n.id, seen)
	}
}

// checkTree compares all files of a view of n's store with the log, and returns them.
func (k *checker) checkTree(n *node, v store.View) (files []store.File) {
	sum := uint64(0)
	v.Walk(k.c.all, func(path string, value []byte, rev int64) bool {
		files = append(files, store.File{Path: path, Value: value, Rev: rev})
		sum += k.hash(path, value, rev)
		return true
	})
	if at := max(v.Applied(), k.base); sum != k.at(at).sum {
		k.c.fail("tree: %s at %d differs from the log's", n.id, at)
	}
	return files
}

// checkPastTree compares the tree at an earlier revision, if n's store still has it.
func (k *checker) checkPastTree(n *node, rev int64) {
	v, err := n.store.At(rev)
	switch {
	case err == nil:
		k.checkTree(n, v)
	case rev >= n.store.FirstKept() && rev <= n.applied:
		k.c.fail("tree: %s does not show revision %d of %d..%d: %v", n.id, rev, n.store.FirstKept(), n.applied, err)
	}
}

// checkRestored is called when a snapshot was installed at n.
func (k *checker) checkRestored(n *node) {
	if n.applied > k.logEnd() {
		k.c.fail("%s: restores %d, the log ends at %d", n.id, n.applied, k.logEnd())
		return
	}
	v := n.store.View()
	if v.Rev() != k.at(n.applied).rev {
		k.c.fail("%s: restores %d, its latest mutation at %d, the log has %d",
			n.id, n.applied, v.Rev(), k.at(n.applied).rev)
	}
	k.checkTree(n, v)
}

// checkUnapplied checks that a read of one file at n would be current now: if n claims to know the
// mutations that other nodes have applied ahead of it, none is missing.
func (k *checker) checkUnapplied(n *node, now int64) {
	if n.applied >= k.logEnd() {
		return
	}
	var known []uint32
	claims := n.m.EachUnappliedIs(now, func(v []byte) bool {
		id := idOf(v)
		known = append(known, id)
		return id > 0 && int(id) <= len(k.c.ops) && !k.c.ops[id-1].mut.changesMembers()
	})
	for s := n.applied + 1; claims && s <= k.logEnd(); s++ {
		if id := k.at(s).id; id != 0 && !slices.Contains(known, id) {
			k.c.fail("stale read: %s would read past #%d at %d, which it does not know", n.id, id, s)
			return
		}
	}
}
