package server

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/rights/rightstest"
	"github.com/ha/doozer/internal/test/kit/modeltest"
	"github.com/ha/doozer/internal/test/kit/testenv"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// filesInCtl belong to other files, and have their rights, or are hidden.
var filesInCtl = []string{
	ctl.Quotas + "/d1",
	ctl.Links + "/d1/f1",
	ctl.Links + "/f2",
	ctl.Unhealthy + "/d2/f1",
	ctl.Links + ctl.Unhealthy + "/d2/f1",
}

// modelFiles are all files that the model tests change.
var modelFiles = slices.Concat(rightstest.Files(), filesInCtl, []string{ctl.Name, ctl.NodeFile("A", ctl.Addr), ctl.Err})

// twins are a server with a user, and one without users and without the files that the user may not
// read. The user must not be able to tell them apart: see package rightstest.
type twins struct {
	t     *testing.T
	rules rightstest.Rules
	log   [][]store.Step
	all   *testServer
	own   *testServer
	user  *client // of all; it stays connected while the rules change
	open  *client // of own
}

const plainSecret = "a secret of twenty characters"

func newTwins(t *testing.T) *twins {
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	w := &twins{t: t, all: newTestServer(t)}
	w.all.listen(t, func(cfg *Config) { cfg.Secrets = secrets })
	return w
}

// commit applies transactions to the first server, and remembers them for the second one.
func (w *twins) commit(txns ...[]store.Step) {
	w.log = append(w.log, txns...)
	var mutations [][]byte
	for _, steps := range txns {
		mutations = append(mutations, txnOf(w.t, steps))
	}
	w.all.node.write(w.t, mutations...)
}

// txnOf returns a transaction, or a nop without steps.
func txnOf(t *testing.T, steps []store.Step) []byte {
	if len(steps) == 0 {
		return store.EncodeNop()
	}
	m, err := store.EncodeTxn(steps)
	assert.Equal(t, nil, err)
	return m
}

// setRules changes the rules of the user, and starts another server without hidden files.
func (w *twins) setRules(rules rightstest.Rules) {
	secret := w.secret()
	w.commit([]store.Step{
		{Kind: store.Set, Path: rights.FilePath("u"), Rev: store.Clobber, Value: []byte(secret + "\n" + string(rules))},
	})
	w.rules = rules
	w.own = start(w.t, nil)
	var visible [][]byte
	for _, steps := range w.log {
		visible = append(visible, txnOf(w.t, rules.Visible(steps)))
	}
	w.own.node.write(w.t, visible...)

	w.open = dial(w.t, w.own)
	if w.user == nil {
		w.user = w.dialUser()
	}
}

// dialUser returns a new connection to the server with all files, logged in as the restricted user.
func (w *twins) dialUser() *client {
	c := dial(w.t, w.all)
	c.send(a(present).value("u:" + plainSecret))
	c.expect("flags 3")
	return c
}

// secret returns the line for plainSecret, which is the same for all rules.
func (w *twins) secret() string {
	if text, _ := w.all.node.store.View().Get(rights.FilePath("u")); len(text) > 0 {
		line, _, _ := strings.Cut(string(text), "\n")
		return line
	}
	s, err := rights.NewSecret("1", plainSecret)
	assert.Equal(w.t, nil, err)
	return s.String()
}

// compare sends a request to both servers, and compares all answers. about is the path or glob of
// the request.
func (w *twins) compare(q *ask, about string) (denied bool) {
	w.t.Helper()
	got, want := w.user.answers(q), w.open.answers(q)
	if strings.Contains(got, "permission denied") && !w.rules.MayAsk(about, modelFiles) {
		return true
	}
	if got != want {
		w.t.Fatalf("%s\nrules %q\nanswers\n%s\nwithout hidden files\n%s", proto.Text(&q.m), w.rules, got, want)
	}
	return false
}

// answers returns all responses to a request. A WAIT ends if there is no change so far.
func (c *client) answers(q *ask) string {
	c.tb.Helper()
	c.send(q.tag(7))
	if q.m.GetVerb() == wait {
		return c.changes(7)
	}
	var all strings.Builder
	for {
		r := c.recv()
		fmt.Fprintln(&all, show(r))
		if r.GetFlags()&done != 0 || r.GetFlags() == isSet { // the second is a WALK of one file
			return all.String()
		}
	}
}

// changes returns the responses to a WATCH or WAIT until PROGRESS says that there are no more.
func (c *client) changes(tag int32) string {
	var all strings.Builder
	ask := a(proto.Request_PROGRESS).tag(8)
	c.send(ask)
	for {
		switch r := c.recv(); {
		case r.GetTag() == tag:
			fmt.Fprintln(&all, show(r))
		case len(r.Value) > 0: // not yet
			c.send(ask)
		default:
			c.send(a(cancel).tag(8).otherTag(tag))
			c.recv()
			return all.String()
		}
	}
}

// TestUserCannotTellWhatIsHidden sends random requests of all verbs that read.
//
// Promise: user-permissions
func TestUserCannotTellWhatIsHidden(t *testing.T) {
	testenv.SkipIfRace(t)
	runOnce(t)
	denied, answered := 0, 0
	modeltest.Run(t, 6, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 5))
		w := newTwins(t)
		w.commit([]store.Step{{Kind: store.Set, Path: ctl.Name, Rev: store.Clobber, Value: []byte("local")}})
		for range 5 {
			for range 15 {
				extra := store.Step{Kind: store.Set, Path: filesInCtl[r.IntN(len(filesInCtl))], Rev: store.Clobber}
				w.commit(append(rightstest.RandomSteps(r), extra))
			}
			w.setRules(rightstest.Rules(rightstest.RandomRules(r)))
			for range 150 {
				q, about := randomRead(r, int64(len(w.log)))
				if w.compare(q, about) {
					denied++
				} else {
					answered++
				}
			}
		}
	})
	assert.T(t, denied > 300 && answered > 2000, denied, answered)
}

// randomRead returns a request, and its path or glob.
func randomRead(r *rand.Rand, last int64) (q *ask, about string) {
	const list, follow = proto.Request_LIST, proto.Request_FOLLOW
	verb := []proto.Request_Verb{get, stat, getdir, walk, wait, watch, list, follow}[r.IntN(8)]
	paths := slices.Concat(rightstest.Paths(), modelFiles, []string{
		ctl.Links,
		ctl.Links + "/d1",
		ctl.Unhealthy,
		ctl.Quotas,
	})
	if verb == walk || verb == watch || verb == wait {
		paths = append(rightstest.Globs(), "/ctl/link/**", "/ctl/user/*", "/d2/?1/*", "/none/*")
	}

	about = paths[r.IntN(len(paths))]
	q = a(verb).path(about)
	switch {
	case verb == wait:
		return q.rev(1 + r.Int64N(last)), about
	case verb == watch, verb == follow: // only a range of the past is read with today's rules
		q.m.Until = &last
		return q.rev(1 + r.Int64N(last)), about
	case verb == getdir && r.IntN(2) == 0, verb == walk && r.IntN(2) == 0:
		if q.offset(int32(r.IntN(5))); verb == walk {
			askForPage(q)
		}
	}

	switch r.IntN(3) {
	case 0:
		q.local()
	case 1:
		q.rev(1 + r.Int64N(last))
	}
	return q, about
}

// askForPage makes a page of some searches.
func askForPage(q *ask) {
	switch q.m.GetOffset() {
	case 0:
		q.limit(3).page("", "", "", proto.Page_COUNT, proto.Page_FILES)
	case 1:
		q.limit(0).page("d1", "f", "/d1/f1", proto.Page_COUNT, proto.Page_FILES, proto.Page_VALUES)
	case 2:
		q.page("", "d2", "", proto.Page_COUNT)
	}
}

// TestUserWritesWhatRulesAllow sends random requests of all verbs that write. Those that the rules
// forbid change nothing. All others have the same answers as without users.
func TestUserWritesWhatRulesAllow(t *testing.T) {
	testenv.SkipIfRace(t)
	runOnce(t)
	denied, answered := 0, 0
	modeltest.Run(t, 8, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 6))
		w := newTwins(t)
		w.commit([]store.Step{{Kind: store.Set, Path: ctl.Name, Rev: store.Clobber}})
		w.setRules(rightstest.Rules(rightstest.RandomRules(r) + "write /d1/f1"))
		for range 200 {
			q, steps := randomWrite(r)
			before := w.all.node.store.View().Applied()
			got := w.user.answers(q)
			if slices.ContainsFunc(steps, func(s store.Step) bool { return !w.mayStep(&s) }) {
				denied++
				assert.T(t, strings.Contains(got, "permission denied"), got, proto.Text(&q.m), w.rules)
				assert.Equal(t, before, w.all.node.store.View().Applied())
				continue
			}
			answered++
			want := w.open.answers(q)
			assert.T(t, got == want, got, want, proto.Text(&q.m), w.rules)
		}

		for _, path := range modelFiles {
			if w.rules.MayRead(path) {
				w.compare(a(get).path(path), path)
			}
		}
	})
	assert.T(t, denied > 300 && answered > 300, denied, answered)
}

func (w *twins) mayStep(s *store.Step) bool {
	if s.Kind == store.Check {
		return w.rules.MayRead(s.Path)
	}
	return w.rules.May(s.Path, "write")
}

// randomWrite returns a request, and the steps for which it needs rights.
func randomWrite(r *rand.Rand) (q *ask, steps []store.Step) {
	files := modelFiles
	path, rev := files[r.IntN(len(files))], []int64{store.Clobber, store.Missing, r.Int64N(200)}[r.IntN(3)]
	session := fmt.Sprint("s", r.IntN(3))
	switch r.IntN(6) {
	case 0:
		return a(nop), nil
	case 1:
		return a(proto.Request_CHECKIN).path(session).rev(0), nil
	case 2:
		return a(proto.Request_ESET).path(path).rev(rev).session(session).value("e"),
			[]store.Step{{Kind: store.Set, Path: path}, {Kind: store.Set, Path: ctl.Links + path}}
	case 3:
		return a(remove).path(path).rev(rev), []store.Step{{Kind: store.Del, Path: path}}
	case 4:
		return a(write).path(path).rev(rev).value("w"), []store.Step{{Kind: store.Set, Path: path}}
	}

	q = a(txn)
	for _, s := range rightstest.RandomSteps(r) {
		kind := []proto.Step_Kind{
			proto.Step_CHECK,
			proto.Step_SET,
			proto.Step_DEL,
			proto.Step_SET_PERSISTENT,
		}[r.IntN(4)]
		s.Kind = []store.StepKind{
			proto.Step_CHECK:          store.Check,
			proto.Step_SET:            store.Set,
			proto.Step_DEL:            store.Del,
			proto.Step_SET_PERSISTENT: store.Set,
		}[kind]
		if s.Kind != store.Set {
			s.Value = nil
		}
		q.step(kind, s.Path, rev, string(s.Value))
		steps = append(steps, s)
	}
	return q, steps
}

// TestWatchesWhileRulesChange changes the right to write while a watch sends transactions. The client
// receives each change that it may see once.
func TestWatchesWhileRulesChange(t *testing.T) {
	runOnce(t)
	modeltest.Run(t, 4, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 9))
		w := newTwins(t)
		own := []string{"read /*/**", "read /d1/**", "read /*/**\nnone /d1/**", "read /*/f1"}[seed%4] + "\nread /d3/last"
		w.setRules(rightstest.Rules(own))
		first := w.all.node.store.View().Applied() + 1
		var history [][]store.Step
		for range 3000 {
			history = append(history, rightstest.RandomSteps(r))
		}
		w.commit(history...)

		ended := make(chan struct{})
		go func() {
			defer close(ended)
			file := rights.FilePath("u")
			for i := range 200 {
				rules := strings.ReplaceAll(own, "read", []string{"read", "write"}[i%2])
				w.commit([]store.Step{
					{Kind: store.Set, Path: file, Rev: store.Clobber, Value: []byte(w.secret() + "\n" + rules)},
				})
			}
			w.commit([]store.Step{{Kind: store.Set, Path: "/d3/last", Rev: store.Clobber}})
		}()

		w.user.send(a(watch).path("/**").rev(first).tag(7))
		var seen []store.Event
		for len(seen) == 0 || seen[len(seen)-1].Path != "/d3/last" {
			got := w.user.recvOK()
			seen = append(seen, store.Event{Path: got.GetPath(), Seqn: got.GetRev(), More: got.GetFlags()&more != 0})
		}

		<-ended
		if err := rightstest.CheckWatch(w.all.node.store, "u", "/**", first, seen[len(seen)-1].Seqn, seen); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	})
}

// The state of a node says nothing about hidden files to a user: no sizes, sessions and use, and
// only the quotas of directories that it may read as a whole.
func TestStatusOfUser(t *testing.T) {
	w := &twins{t: t, all: newTestServer(t)}
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	w.all.listen(t, func(cfg *Config) {
		cfg.Secrets = secrets
		nodeOf(cfg).OwnStatus = &proto.Status{
			ID:       "me",
			Waiting:  1,
			Proposed: 2,
			Quotas:   []proto.QuotaStatus{{Dir: "/d1", Bytes: 3}, {Dir: "/d2", Bytes: 4}},
		}
	})

	w.setRules("read /d1/**\nread /d2/f1")
	ask := func() (st proto.Status) {
		w.user.send(a(proto.Request_STATUS))
		assert.Equal(t, nil, json.Unmarshal(w.user.recv().Value, &st))
		return st
	}

	last := w.all.node.store.View().Applied()
	assert.Equal(t,
		proto.Status{
			ID:         "me",
			Rights:     proto.RightsRules,
			Rev:        last,
			Applied:    last,
			FirstKept:  1,
			MaxClients: api.DefaultMaxClients,
			MaxStreams: api.DefaultMaxWatches,

			MaxHistory: 360_000, MaxHistoryBytes: 256 << 20,
			Quotas: []proto.QuotaStatus{{Dir: "/d1", Bytes: 3}},
		}, ask())
	w.setRules("read /**")
	st := ask()
	assert.T(t, st.Bytes > 0 && st.Clients == 1 && st.Waiting == 1 && len(st.Quotas) == 2, st)
}
