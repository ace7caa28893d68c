package sim

import (
	"encoding/binary"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// A write of a register may be a transaction. Its first step writes the register. The others
// compare files, delete those of a range, or link the register to a session.

// drawLink lets a write link its register to a session, or delete that link, or both: then the link
// stays.
func (c *Cluster) drawLink(m *mutation) {
	what := c.rand.IntN(5)
	m.persistent = what < 3
	if what > 1 {
		m.more = append(m.more, store.Step{
			Kind:  store.Set,
			Path:  ctl.Links + keyPath(m.arg),
			Value: []byte("session"),
			Rev:   clobber,
		})
	}
}

// partFor returns what m does to a register, as a mutation of that register alone. ok is false if m
// does not write it.
func (m mutation) partFor(key uint8) (part mutation, ok bool) {
	if m.changesMembers() {
		return mutation{}, false
	}
	if m.arg == key {
		return m, true
	}
	for i := range m.more {
		if s := &m.more[i]; s.Kind == store.DelRange && hasInRange(s, keyPath(key)) {
			return mutation{id: m.id, op: opDel, arg: key, rev: s.Rev}, true
		}
	}
	return mutation{}, false
}

// drawStep draws an additional step for a write of that register. Most comparisons use what clients
// know, so many succeed.
func (c *Cluster) drawStep(written uint8) store.Step {
	key := uint8(c.rand.IntN(c.p.Keys))
	known := c.known[key]
	s := store.Step{Kind: store.Compare, Path: keyPath(key), Of: store.Rev, Rev: known.rev}
	s.Is = pick(c.rand, store.Equal, store.Equal, store.Less|store.Equal, store.Less,
		store.Greater) | pick(c.rand, 0, 0, store.Not)
	switch kind := c.rand.IntN(6); {
	case kind == 0:
		s.Of, s.Rev, s.Value = store.Value, 0, binary.LittleEndian.AppendUint32(nil, known.val)
	case kind > 1:
		s.Kind = store.CompareRange
		s.Path, s.From, s.To = pick(c.rand, "/", "/b"), pick(c.rand, "", "", "b", "c"), pick(c.rand, "", "", "b", "d")
		if chance(c.rand, 0.3) {
			s.Of, s.Rev = store.Files, int64(c.rand.IntN(maxKeys))
		}
	}

	if s.Kind == store.CompareRange && chance(c.rand, 0.4) {
		del := store.Step{
			Kind: store.DelRange,
			Path: s.Path,
			From: s.From,
			To:   s.To,
			Rev:  pick(c.rand, clobber, known.rev),
		}
		if !hasInRange(&del, keyPath(written)) {
			return del
		}
	}
	return s
}

// hasInRange reports whether a file is in the range of a step.
func hasInRange(s *store.Step, path string) bool {
	rest, below := strings.CutPrefix(path, strings.TrimSuffix(s.Path, "/")+"/")
	name, _, _ := strings.Cut(rest, "/")
	return below && !ctl.Contains(path) && s.From <= name && (s.To == "" || name < s.To)
}
