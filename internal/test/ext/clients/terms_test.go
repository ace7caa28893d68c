package clients

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/test/ext/webtest"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A termEnd is a way to end a leader's term.
type termEnd struct {
	name string // the candidate reads it from the log, unless the test causes this end itself
	lead string // the event with which the call of lead ends; "" if the candidate campaigns again
}

// termShapes are the kinds of work. Each has the loop "main" in the leader's function. The last two also
// start a worker "side", which the function does not wait for.
func termShapes() []string { return []string{"one-loop", "two-loops", "timer"} }

// However a term ends, its work stops, and the leader resigns only after that.
//
// Each candidate leads one election for each shape, and a rival waits behind it. The candidate and the test
// append their events to one log, as in "timer: main stopping", so the log has their order:
//
//   - A worker records "works". Before each step it looks for "rival leads", and then at its term. If it
//     sees the rival while its term seems to last, it records "overlap".
//   - The function records "stopping", and continues until the test records "may stop". So does a side task
//     of asyncio. The libraries cannot wait for other side workers, and only tell them to stop.
//   - Each worker records "stopped" at its end.
func TestEndOfTerm(t *testing.T) {
	t.Parallel()
	usePython(t)
	candidates := map[string][]string{
		"go":         {buildProgram(t, ".", "./testdata/term") + "/term"},
		"threads":    {"python3", pythonTests + "term.py", "threads"},
		"asyncio":    {"python3", pythonTests + "term.py", "asyncio"},
		"typescript": {"node", webtest.BundleTypeScript(t, "tests/term.mjs") + "/term.mjs"},
	}
	ends := []termEnd{
		{"return", ""}, {"error", "lead failed"}, {"denial", ""},
		{"lost", ""}, {"close", "lead stopped"}, {"SIGTERM", "lead stopped"},
	}

	cluster, err := testcluster.StartCluster(t.Context(), testcluster.Config{
		Dir: t.TempDir(), Security: testcluster.NoTLS, Rights: []string{"write /terms/**"},
	})
	assert.Equal(t, nil, err)
	t.Cleanup(cluster.Close)
	admin, err := cluster.Admin.Dial(t.Context())
	assert.Equal(t, nil, err)
	t.Cleanup(func() { admin.Close() })
	_, err = admin.Set(t.Context(), "/ctl/lease", client.Clobber, []byte("1h")) // only a resignation frees an election
	assert.Equal(t, nil, err)

	for library, command := range candidates {
		t.Run(library, func(t *testing.T) {
			t.Parallel()
			var trials sync.WaitGroup // They mostly wait, so more of them run at once than t.Parallel allows.
			for _, end := range ends {
				if library == "go" && end.name == "denial" {
					end.lead = "lead failed" // Election.Run returns each error of a function that still leads.
				}
				trials.Go(func() {
					t.Run(end.name, func(t *testing.T) {
						startTermTrial(t, admin, cluster.User, library, end, command).run()
					})
				})
			}
			trials.Wait()
		})
	}
}

// A termTrial ends the terms of one candidate in one way.
type termTrial struct {
	t         *testing.T
	ctx       context.Context
	admin     *client.Client
	library   string
	end       termEnd
	dir       string // has the elections
	log       *os.File
	candidate *testcluster.Process
}

func startTermTrial(
	t *testing.T, admin *client.Client, user testcluster.Login, library string, end termEnd, command []string,
) *termTrial {
	ctx, cancel := context.WithTimeout(t.Context(), trialLimit)
	t.Cleanup(cancel)
	log, err := os.OpenFile(filepath.Join(t.TempDir(), "events"), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	assert.Equal(t, nil, err)
	t.Cleanup(func() { log.Close() })

	dir := path.Join("/terms", library, end.name)
	cmd := exec.Command(command[0], slices.Concat(command[1:], []string{log.Name(), dir})...)
	cmd.Env = append(os.Environ(), user.Env()...)
	candidate, err := testcluster.Start("the candidate", cmd)
	assert.Equal(t, nil, err)
	t.Cleanup(candidate.Kill)
	return &termTrial{t, ctx, admin, library, end, dir, log, candidate}
}

func (r *termTrial) run() {
	var rivals sync.WaitGroup
	defer rivals.Wait()
	ctx, cancel := context.WithCancel(r.ctx)
	defer cancel()
	session, err := r.admin.NewSession(ctx)
	assert.Equal(r.t, nil, err)
	defer session.Close(ctx)

	terms := make(map[string]client.Leader)
	for _, shape := range termShapes() {
		for _, worker := range workersOf(shape) {
			r.await(shape, worker+" works")
		}
		terms[shape] = r.leader(shape)
		rivals.Go(func() {
			if _, err := r.admin.Election(r.dir+"/"+shape).Campaign(ctx, session, nil); err == nil {
				r.record(shape, "rival leads")
			}
		})
		r.awaitTwoCandidates(shape)
	}

	r.endTerms(terms)
	for _, shape := range termShapes() {
		r.checkEnd(shape, terms[shape])
	}
	if r.end.lead != "" {
		r.record("all", "exit")
		r.until("it exits", func() bool { return !r.candidate.Alive() })
		assert.T(r.t, r.candidate.Cmd.ProcessState.Success(), r.candidate.Stderr.Tail())
	}
}

func workersOf(shape string) []string {
	if shape == "one-loop" {
		return []string{"main"}
	}
	return []string{"main", "side"}
}

func (r *termTrial) endTerms(terms map[string]client.Leader) {
	switch r.end.name {
	case "SIGTERM":
		r.candidate.Signal(syscall.SIGTERM)
	case "lost":
		for _, term := range terms {
			session, _, _ := strings.Cut(path.Base(term.Path), "-")
			assert.Equal(r.t, nil, r.admin.Del(client.WithHolder(r.ctx, client.HolderStopped), ctl.Sessions+"/"+session, client.Clobber))
		}
	case "close":
		r.record("all", "close")
		r.await("all", "closed") // The work outlasts the wait of close.
	default:
		r.record("all", r.end.name)
	}
}

// checkEnd lets the workers of a term stop, and checks who leads before and after that.
func (r *termTrial) checkEnd(shape string, term client.Leader) {
	for _, worker := range workersOf(shape) {
		if worker == "main" || r.library == "asyncio" && shape == "two-loops" {
			r.await(shape, worker+" stopping")
			if r.end.name != "lost" {
				assert.Equalf(r.t, term.Token, r.leader(shape).Token, "%s has resigned while %s runs", shape, worker)
			}
			r.record(shape, worker+" may stop")
		}
		r.await(shape, worker+" stopped")
	}
	r.await(shape, "rival leads")
	if r.end.lead == "" {
		r.awaitTwoCandidates(shape)
	} else {
		r.await(shape, r.end.lead)
	}
}

func (r *termTrial) leader(shape string) client.Leader {
	leader, err := r.admin.Election(r.dir + "/" + shape).Leader(r.ctx)
	assert.Equal(r.t, nil, err)
	return leader
}

func (r *termTrial) awaitTwoCandidates(shape string) {
	r.until(shape+" has two candidates", func() bool {
		entries, _, err := r.admin.Stat(r.ctx, r.dir+"/"+shape)
		return err == nil && entries == 2
	})
}

func (r *termTrial) record(shape, event string) {
	if _, err := r.log.WriteString(shape + ": " + event + "\n"); err != nil {
		r.t.Error(err)
	}
}

func (r *termTrial) await(shape, event string) {
	r.until(shape+": "+event, func() bool { return strings.Contains(r.events(), shape+": "+event+"\n") })
}

// until waits for a condition, and fails at an overlap. A session that is deleted at once leaves its leader no
// time to stop, so that end allows one.
func (r *termTrial) until(condition string, isMet func() bool) {
	overlaps := func() bool { return r.end.name != "lost" && strings.Contains(r.events(), "overlap") }
	err := r.candidate.Await(r.ctx, condition, func() bool { return overlaps() || isMet() })
	if overlaps() {
		err = errors.New("the work of an ended term goes on")
	}
	if err != nil {
		r.t.Fatalf("%v\nThe events are:\n%s", err, r.events())
	}
}

func (r *termTrial) events() string { return webtest.ReadFile(r.t, r.log.Name()) }
