package admission

import (
	"errors"
	"fmt"
	"math/rand/v2"
	paths "path"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// The model knows only doc/limits.md. Nodes with their own stores share a log, which takes their open writes
// in any order, and which each node applies at its own pace. Clients pipeline random writes below /app, with
// a different mix for each seed. After each round, the model measures the tree by its files.

const (
	modelLimit = 300_000
	modelPart  = 32 << 10 // a sixty-fourth of the limit, but at least 32 KiB
)

type quotaModel struct {
	t     *testing.T
	rand  *rand.Rand
	nodes []*fakeNode
	conns [3]someone
	log   []loggedWrite
	now   int64

	mix          []int // the kinds of writes; a kind that is listed more often is more likely
	names        int
	sent         [][]store.Step // by tag
	largestWrite int64
}

type loggedWrite struct {
	logEntry
	node *fakeNode
}

// modelFile is a file of a tree.
type modelFile struct {
	path          string
	value, fields int
}

func filesOf(n *fakeNode) (files []modelFile) {
	n.st.View().Search(store.Search{Glob: store.MustCompileGlob("/**")}, func(f *store.File) bool {
		files = append(files, modelFile{strings.Clone(f.Path), len(f.Value), len(f.Fields)})
		return true
	})
	return files
}

// measure returns the size of the files and their directories, as far as their paths begin with one of the
// prefixes.
func measure(files []modelFile, prefixes ...string) (size int64) {
	sizes := make(map[string]int)
	for _, f := range files {
		sizes[f.path] = 150 + len(f.path) + f.value + max(f.fields-128, 0)
		for dir := paths.Dir(f.path); dir != "/" && sizes[dir] == 0; dir = paths.Dir(dir) {
			sizes[dir] = 150 + len(dir)
		}
	}
	for name, n := range sizes {
		if slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			size += int64(n)
		}
	}
	return size
}

func setStep(file string, value, fields int) store.Step {
	return store.Step{Kind: store.Set, Path: file, Value: make([]byte, value), Fields: make([]byte, fields), Rev: store.Clobber}
}

func textStep(file, text string) store.Step {
	return store.Step{Kind: store.Set, Path: file, Value: []byte(text), Rev: store.Clobber}
}

func delStep(file string) store.Step {
	return store.Step{Kind: store.Del, Path: file, Rev: store.Clobber}
}

func mustTxn(t *testing.T, steps ...store.Step) []byte {
	t.Helper()
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	return m
}

const kindsOfWrites = 13

// randomWrite returns a write of the given kind. old is an existing file.
func (m *quotaModel) randomWrite(kind int, old modelFile) []store.Step {
	m.names++
	name := fmt.Sprintf("/app/d%d/%06d", m.rand.IntN(3), m.names)
	link := "/ctl/link" + name
	switch kind {
	case 0:
		return []store.Step{setStep(name, m.rand.IntN(12_000), 0)}
	case 1: // a long reason
		return []store.Step{setStep(name, 0, 900)}
	case 2: // a move
		return []store.Step{delStep(old.path), setStep(name, old.value, old.fields)}
	case 3: // a move that turns the value into a deep path
		deep := name + strings.Repeat("x", min(old.value/2, 200)) + strings.Repeat("/d", min(old.value/8, 30))
		return []store.Step{delStep(old.path), setStep(deep, old.value/4, 0)}
	case 4: // a move by the deletion of a range
		dir, base := paths.Split(old.path)
		gone := store.Step{Kind: store.DelRange, Path: paths.Clean(dir), From: base, To: base + "0", Rev: store.Clobber}
		return []store.Step{gone, setStep(name, old.value, 0)}
	case 5: // an overwrite, which revives the file if it comes after a move or a deletion
		return []store.Step{setStep(old.path, old.value, old.fields)}
	case 6:
		return []store.Step{delStep(old.path)}
	case 7: // a lock or registration
		return []store.Step{setStep(name, m.rand.IntN(6000), 0), textStep(link, "session")}
	case 8:
		return []store.Step{setStep(name, 100, 0), textStep(link, "for 1h0m0s")}
	case 9: // a transaction that fails, and so frees nothing
		return []store.Step{{Kind: store.Check, Path: "/app/none", Rev: 1}, delStep(old.path), setStep(name, old.value, 0)}
	case 10: // a file becomes a health report
		report := "/ctl/unhealthy" + old.path
		return []store.Step{delStep(old.path), setStep(report, 2000, 0), textStep("/ctl/link"+report, "session")}
	case 11: // a file grows next to its drain mark
		return []store.Step{setStep(old.path, min(old.value+3000, 12_000), 900), setStep("/ctl/drained"+old.path, 100, 0)}
	default: // a file pays with its link
		return []store.Step{delStep("/ctl/link" + old.path), setStep(name, 0, 0)}
	}
}

// send gives a node a burst of writes, many of which concern the same few files.
func (m *quotaModel) send(n *fakeNode) {
	files := slices.DeleteFunc(filesOf(n), func(f modelFile) bool { return !strings.HasPrefix(f.path, "/app/") })
	m.rand.Shuffle(len(files), func(i, j int) { files[i], files[j] = files[j], files[i] })
	files = files[:min(len(files), 1+m.rand.IntN(30))]
	var ps []api.Proposal
	for range max(m.rand.IntN(80)-n.Waiting(), 0) {
		kind, old := 0, modelFile{}
		if len(files) > 0 {
			kind, old = m.mix[m.rand.IntN(len(m.mix))], files[m.rand.IntN(len(files))]
		}
		steps := m.randomWrite(kind, old)
		var written []modelFile
		for _, s := range steps {
			if s.Kind == store.Set {
				written = append(written, modelFile{s.Path, len(s.Value), len(s.Fields)})
			}
		}
		m.largestWrite = max(m.largestWrite, measure(written, "/"))
		conn := m.rand.IntN(len(m.conns))
		ps = append(ps, api.Proposal{
			Mutation: mustTxn(m.t, steps...), To: &m.conns[conn], Tag: uint64(len(m.sent)), Author: fmt.Sprint("user", conn%2),
		})
		m.sent = append(m.sent, steps)
	}
	m.propose(n, ps)
}

// propose runs a turn in which the limit on bytes in flight holds nothing back.
func (m *quotaModel) propose(n *fakeNode, ps []api.Proposal) {
	m.now++
	n.large.limit = 1 << 40
	n.Propose(m.now, ps)
}

// order appends some of a node's open writes to the log, in any order.
func (m *quotaModel) order(n *fakeNode, count int) {
	m.rand.Shuffle(len(n.entries), func(i, j int) { n.entries[i], n.entries[j] = n.entries[j], n.entries[i] })
	for _, e := range n.entries[:count] {
		m.log = append(m.log, loggedWrite{e, n})
	}
	n.entries = n.entries[count:]
}

// catchUp lets a node apply the log up to the given length.
func (m *quotaModel) catchUp(n *fakeNode, length int) {
	for _, e := range m.log[n.st.View().Applied():length] {
		seqn, result := n.apply(e.mutation)
		if e.node == n {
			n.Finish(m.now, &consensus.Done{Key: e.key, Status: consensus.OK, Seqn: seqn, Code: store.ResultCode(result)})
		}
	}
}

// checkSize compares the size at a node with the limit and its documented excess, and with what the node
// reports.
func (m *quotaModel) checkSize(n *fakeNode, hasQuota bool) {
	files := filesOf(n)
	most := modelLimit + 4*modelPart + int64(len(m.nodes))*(modelLimit/32+140<<10+2*m.largestWrite)
	all, data := measure(files, "/"), measure(files, "/app/", "/ctl/link/app/")
	notes := measure(files, "/ctl/unhealthy/app/", "/ctl/drained/app/", "/ctl/link/ctl/unhealthy/app/")
	assert.Equal(m.t, all, n.st.Sizes().Bytes)
	assert.T(m.t, data <= most, data, most)
	if hasQuota {
		assert.Equal(m.t, data+notes, n.st.Quotas()[0].Used)
		assert.T(m.t, notes <= 5*most, notes, most)
	} else {
		assert.T(m.t, all <= most+4*modelPart, all, most)
	}
}

func (m *quotaModel) run(nodes int, hasQuota bool) {
	setup := []store.Step{textStep("/ctl/sess/session", "1")}
	cfg := store.Config{MaxBytes: modelLimit}
	if hasQuota {
		setup, cfg = append(setup, textStep("/ctl/quota/app", fmt.Sprint(modelLimit))), store.Config{}
	}
	for _, step := range append([]store.Step{textStep("/ctl/format", "3")}, setup...) {
		m.log = append(m.log, loggedWrite{logEntry: logEntry{mutation: mustTxn(m.t, step)}})
	}
	for range nodes {
		n := newFakeNode(m.t, cfg)
		n.NoteLinks(0, nodes, RoundTrips{})
		m.catchUp(n, len(m.log))
		if hasQuota {
			awaitQuota(m.t, n)
		}
		m.nodes = append(m.nodes, n)
	}

	for round := range 40 * nodes {
		n := m.nodes[m.rand.IntN(nodes)]
		if round == 4*nodes { // the first rounds only fill the directory
			m.mix = nil
			for range 2 + m.rand.IntN(4) {
				m.mix = append(m.mix, m.rand.IntN(kindsOfWrites))
			}
		}
		m.send(n)
		m.order(n, m.rand.IntN(len(n.entries)+1))
		m.catchUp(n, max(int(n.st.View().Applied()), len(m.log)-m.rand.IntN(20)))
		m.checkSize(n, hasQuota)
	}
	m.finish(hasQuota)
}

// finish lets all writes end. It checks that each has one answer, and that no room stays reserved.
func (m *quotaModel) finish(hasQuota bool) {
	var answers fakeClients
	for _, n := range m.nodes {
		for n.Proposed() > 0 || n.CanPropose() {
			m.propose(n, nil)
			m.order(n, len(n.entries))
			m.catchUp(n, len(m.log))
		}
		m.checkSize(n, hasQuota)
		answers = append(answers, n.answers...)
		assert.T(m.t, n.Waiting() == 0 && len(n.queue.flows) == 0 && len(n.quotas.awaited) == 0, n.Waiting())
		for _, c := range []*account{&n.quotas.tree, n.quotas.accountOf(store.Quota{File: "/ctl/quota/app"})} {
			assert.Equal(m.t, [3]int64{}, [3]int64{c.adds, c.small.open, c.large.open})
		}
	}

	assert.Equal(m.t, len(m.sent), len(answers))
	refused := 0
	for _, a := range answers {
		if errors.Is(a.err, store.ErrQuota) {
			refused++
			assert.T(m.t, slices.ContainsFunc(m.sent[a.tag], func(s store.Step) bool { return s.Kind == store.Set }), a)
		}
		assert.T(m.t, !errors.Is(a.err, api.ErrReadonly), a)
	}
	assert.T(m.t, refused < len(answers), refused)
}

func TestSizeStaysNearLimit(t *testing.T) {
	seeds := 120
	if testing.Short() {
		seeds = 40
	}
	for seed := range seeds {
		nodes, hasQuota := 1+seed%2*2, seed%4 < 2
		t.Run(fmt.Sprintf("seed=%d,nodes=%d,quota=%v", seed, nodes, hasQuota), func(t *testing.T) {
			m := quotaModel{t: t, rand: rand.New(rand.NewPCG(uint64(seed), 0)), mix: []int{0}}
			m.run(nodes, hasQuota)
		})
	}
}
