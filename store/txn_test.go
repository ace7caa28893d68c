package store

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// fewNames returns a test whose mutations often hit files, links and notes of earlier ones.
func fewNames(t *testing.T, seed uint64, cfg Config) *modelTest {
	p := newPair(t, seed, cfg)
	p.names = []string{"a", "b", "ctl"}
	return p
}

func (p *modelTest) crowdedPath() string {
	path := "/" + p.names[p.r.IntN(2)]
	if p.r.IntN(3) == 0 {
		path += "/" + p.names[p.r.IntN(2)]
	}

	switch p.r.IntN(9) {
	case 0, 1:
		return ctl.Sessions + path
	case 2:
		return ctl.Ended + path
	case 3, 4:
		return ctl.Links + path
	case 8:
		return "/ctl/deleted" + strings.TrimSuffix(parentDir(path), "/") + "/-"
	case 5:
		return []string{
			ctl.Sessions, ctl.Ended, ctl.Links, "/ctl", "/ctl/err", ctl.Links + ctl.Links + path, ctl.Links + ctl.Sessions + path,
		}[p.r.IntN(7)]
	}
	return path
}

// crowdedBatch is batch with transactions of many steps that often concern the same paths.
func (p *modelTest) crowdedBatch() {
	at := p.s.View().Applied()
	var entries []Entry
	var want []error
	for range 1 + p.r.IntN(4) {
		at++
		steps := make([]Step, 1+p.r.IntN(6))
		for i := range steps {
			steps[i] = Step{Kind: StepKind(p.r.IntN(3)), Path: p.crowdedPath(), Rev: Clobber}
			if steps[i].Kind == Check {
				_, steps[i].Rev = p.ref.get(steps[i].Path, at)
				steps[i].Rev = max(steps[i].Rev, 0)
			}
			steps[i].Persistent = p.raised && steps[i].Kind == Set && p.r.IntN(2) == 0
		}

		if p.r.IntN(4) == 0 {
			st := Step{Kind: Del, Path: p.crowdedPath(), Rev: Clobber}
			if p.raised && p.r.IntN(2) == 0 {
				st.Kind, st.Persistent = Set, true
			}
			m, err := EncodeStep(&st)
			assert.Equal(p.t, nil, err)
			entries, want = append(entries, Entry{at, m}), append(want, p.ref.apply(at, st))
			continue
		}

		m, err := EncodeTxn(steps)
		if err != nil {
			at--
			continue
		}
		entries, want = append(entries, Entry{at, m}), append(want, p.ref.txn(at, steps))
	}

	got := p.s.Apply(entries, at, nil)
	for i := range want {
		if fmt.Sprint(got[i]) != fmt.Sprint(want[i]) {
			p.t.Fatalf("result of %d is %v, want %v", entries[i].Seqn, got[i], want[i])
		}
	}
}

// TestModelCrowded is TestModel with transactions that write the links and notes that belong to
// their other steps.
func TestModelCrowded(t *testing.T) {
	testenv.SkipIfRace(t)
	for seed := range uint64(60) {
		if testing.Short() && seed%5 != 0 {
			continue
		}
		p := fewNames(t, 500+seed, Config{History: 1 + int(seed)*7, HistoryBytes: 1 << 20})
		if seed%2 == 0 {
			p.raiseFormat()
		}

		var all []*follower
		for range 80 {
			p.crowdedBatch()
			p.compareEvents()
			checkTree(t, p.s)
			p.compare(p.s.View())
			if applied, first := p.s.View().Applied(), p.s.FirstKept(); applied >= first {
				v, err := p.s.At(first + p.r.Int64N(applied-first+1))
				assert.Equal(t, nil, err)
				p.compare(v)
			}
			if p.r.IntN(3) == 0 {
				all = append(all, p.follow())
			}
			for _, f := range all {
				if p.r.IntN(4) == 0 {
					f.read(p.r.IntN(4))
				}
			}
		}

		for _, f := range all {
			f.finish(p)
			f.w.Close()
		}
	}
}

// A watch returns all changes of a revision together and once, also while the writer is writing and
// for every limit.
func TestWatchWholeWhileWriting(t *testing.T) {
	for seed := range uint64(6) {
		s, _ := New(Config{})
		w, err := s.Watch(mustGlob(t, "/x/**"), 0)
		assert.Equal(t, nil, err)
		txns := rounds(3000)
		want := make([]int, txns+1)
		r := rand.New(rand.NewPCG(seed, 3))
		var log []Entry

		for at := int64(1); at <= int64(txns); at++ {
			var steps []Step
			for k := range 1 + r.IntN(8) {
				steps = append(steps, Step{
					Kind: Set,
					Path: fmt.Sprintf("/%c/%d", 'w'+rune(r.IntN(3)), k),
					Rev:  Clobber,
				})
				if strings.HasPrefix(steps[k].Path, "/x") {
					want[at]++
				}
			}
			m, err := EncodeTxn(steps)
			assert.Equal(t, nil, err)
			log = append(log, Entry{at, m})
		}

		go func() {
			for i := 0; i < txns; {
				n := min(1+i%5, txns-i)
				s.Apply(log[i:i+n], log[i+n-1].Seqn, nil)
				i += n
				runtime.Gosched()
			}
		}()

		got, last := make([]int, txns+1), Event{}
		total := 0
		for _, n := range want {
			total += n
		}

		for n := 0; n < total; {
			<-w.Ready()
			events, err := w.Next(nil, 1+r.IntN(9))
			assert.Equal(t, nil, err)
			for _, ev := range events {
				assert.T(t, ev.Seqn > last.Seqn || ev.Seqn == last.Seqn && last.More, last, ev)
				assert.T(t, !last.More || last.Seqn == ev.Seqn, last, ev)
				last, n = ev, n+1
				got[ev.Seqn]++
			}
			assert.T(t, len(events) == 0 || !last.More, last)
		}
		assert.T(t, slices.Equal(want, got))
		w.Close()
	}
}

// A transaction must not write a path twice, once by a step and once as a consequence of another
// step. Then two changes of one path would have the same revision, and the requested and confirmed
// one would be undone.
func TestTxnDoesNotUndoItself(t *testing.T) {
	s, _ := New(Config{})
	s.Apply([]Entry{{1, set("/a")}, {2, set("/ctl/sess/s")}, {3, set("/ctl/link/a")}}, 3, nil)
	m, err := EncodeTxn([]Step{
		{Kind: Del, Path: "/a", Rev: Clobber},
		{Kind: Set, Path: "/ctl/link/a", Value: []byte("s"), Rev: Clobber},
		{Kind: Del, Path: "/ctl/sess/s", Rev: Clobber},
		{Kind: Set, Path: "/ctl/gone/s", Value: []byte("mine"), Rev: Clobber},
	})
	if errors.Is(err, ErrBadStep) {
		return
	}

	if r := s.Apply([]Entry{{4, m}}, 4, nil); r[0] != nil {
		return
	}
	seen := map[string]int{}
	for _, ev := range s.Events(4, 4, nil) {
		seen[ev.Path]++
	}

	for path, n := range seen {
		if n > 1 {
			t.Errorf("%s changed %d times at one revision", path, n)
		}
	}

	if v, rev := s.View().Get("/ctl/link/a"); rev != 4 || string(v) != "s" {
		t.Errorf("/ctl/link/a was acknowledged as set at 4, and is %q at %d", v, rev)
	}
	if v, _ := s.View().Get("/ctl/gone/s"); string(v) != "mine" {
		t.Errorf("/ctl/gone/s was acknowledged as %q, and is %q", "mine", v)
	}
}

// TestPersistent sets a file that belongs to a session. Only a persistent Set ends that.
func TestPersistent(t *testing.T) {
	const file, link = "/k/a", "/ctl/link/k/a"
	persistent := Step{Kind: Set, Path: file, Rev: Clobber, Persistent: true}
	txn := func(steps ...Step) ([]byte, error) { return EncodeTxn(steps) }
	alone := func(steps ...Step) ([]byte, error) { return EncodeStep(&steps[0]) }
	for name, tt := range map[string]struct {
		encode func(...Step) ([]byte, error)
		steps  []Step
		links  bool // the link is left
	}{
		"plain":                 {txn, []Step{{Kind: Set, Path: file, Rev: Clobber}}, true},
		"plain and alone":       {alone, []Step{{Kind: Set, Path: file, Rev: Clobber}}, true},
		"persistent":            {txn, []Step{persistent}, false},
		"persistent and alone":  {alone, []Step{persistent}, false},
		"refused":               {alone, []Step{{Kind: Set, Path: file, Persistent: true}}, true},
		"with another file":     {txn, []Step{persistent, {Kind: Set, Path: "/k/b"}}, false},
		"with a new link":       {txn, []Step{persistent, {Kind: Set, Path: link, Rev: Clobber}}, true},
		"that needs the link":   {txn, []Step{{Kind: Check, Path: link, Rev: Clobber}, persistent}, false},
		"another file, refused": {alone, []Step{{Kind: Set, Path: "/k", Rev: Clobber, Persistent: true}}, true},
	} {
		s, _ := rangeTest(t, file, link) // at revision 3
		m, err := tt.encode(tt.steps...)
		assert.Equal(t, nil, err)
		s.Apply([]Entry{{4, m}}, 4, nil)
		_, rev := s.View().Get(link)
		assert.Equal(t, tt.links, rev > 0, name)
	}

	_, err := alone(Step{Kind: Del, Path: file, Persistent: true})
	assert.Equal(t, ErrBadStep, err)
	_, err = txn(Step{Kind: Check, Path: file, Persistent: true})
	assert.T(t, errors.Is(err, ErrBadStep), err)
}

// The work and memory that one client request causes on all nodes must be proportional to the size
// of the request.
func TestDeepTxnIsBounded(t *testing.T) {
	heap := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}

	s, _ := New(Config{})
	var steps []Step
	for i := range MaxSteps {
		steps = append(steps, Step{
			Kind: Set,
			Path: fmt.Sprintf("/x%03d", i) + strings.Repeat("/a", MaxNames-1),
			Rev:  Clobber,
		})
	}

	_, err := EncodeTxn(steps)
	assert.T(t, errors.Is(err, ErrTxnNames), err)
	for i := range steps {
		steps[i].Path = fmt.Sprintf("/x%03d", i) + strings.Repeat("/"+strings.Repeat("a", 127), MaxTxnNames/MaxSteps-1)
	}

	m, err := EncodeTxn(steps)
	assert.Equal(t, nil, err)
	before, begun := heap(), time.Now()
	s.Apply([]Entry{{1, m}}, 1, nil)
	took, grew := time.Since(begun), heap()-before
	t.Logf("%d bytes: applied in %v, kept in %d MB", len(m), took, grew>>20)
	assert.T(t, grew < 200*int64(len(m)), grew)
	runtime.KeepAlive(s)
}

func TestDecodeSteps(t *testing.T) {
	steps := []Step{
		{Kind: Check, Path: "/c", Rev: Missing},
		{Kind: Set, Path: "/a", Value: []byte("1"), Rev: 300},
		{Kind: Del, Path: "/d", Rev: Clobber},
	}

	m, err := EncodeTxn(steps)
	assert.Equal(t, nil, err)
	got, err := DecodeSteps(m)
	assert.Equal(t, nil, err)
	assert.Equal(t, fmt.Sprint(steps), fmt.Sprint(got))
	m, err = EncodeDel("/d", 7)
	assert.Equal(t, nil, err)
	got, err = DecodeSteps(m)
	assert.Equal(t, nil, err)
	assert.Equal(t, fmt.Sprint([]Step{{Kind: Del, Path: "/d", Rev: 7}}), fmt.Sprint(got))
	got, err = DecodeSteps(EncodeNop())
	assert.Equal(t, nil, err)
	assert.Equal(t, 0, len(got))
	_, err = DecodeSteps([]byte{77})
	assert.Equal(t, ErrBadMutation, err)
}

// Checks can come before the largest transaction. More than one of them need format 2.
func TestCheckedTxn(t *testing.T) {
	steps := make([]Step, MaxSteps)
	for i := range steps {
		steps[i] = Step{Kind: Set, Path: fmt.Sprint("/", i)}
	}

	for checks, format := range map[int]int{0: 1, 1: 1, 2: 2, MaxChecks: 2} {
		m, err := encodeCheckedTxn(append(slices.Repeat([]Step{{Kind: Check, Path: "/c"}}, checks), steps...))
		assert.Equal(t, nil, err)
		assert.Equal(t, format, FormatOf(m), checks)
		got, err := DecodeSteps(m)
		assert.Equal(t, nil, err)
		assert.Equal(t, checks+MaxSteps, len(got))
	}

	_, err := encodeCheckedTxn(append(slices.Repeat([]Step{{Kind: Check, Path: "/c"}}, MaxChecks+1), steps...))
	assert.T(t, errors.Is(err, ErrTxnSteps), err)
	m, err := encodeCheckedTxn(append([]Step{{Kind: Check, Path: "/c"}, {Kind: Check, Path: "/d"}}, steps[:3]...))
	assert.T(t, err == nil && FormatOf(m) == 0, err)
}
