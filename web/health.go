package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/journaling/status"
	"github.com/ha/doozer/proto"
)

// healthTimeout limits the time for a health check's answer. Most checkers wait one second.
const healthTimeout = 800 * time.Millisecond

// check is one of the checks that /readyz makes.
type check struct {
	name    string
	why     string // why it fails; empty if it passes
	warning bool   // the node is ready although it fails
}

// readinessChecks returns the checks that decide whether a node is ready. Except for the first
// three, it lists only those that fail. A cluster with a failed journal works. In the durable mode
// it needs a majority of them to answer writes.
func readinessChecks(st *proto.Status) []check {
	quorum, lag := "", ""
	if n := membersHeard(st); n < st.Quorum {
		quorum = fmt.Sprintf("%d of %d members are heard, and it takes %d", n, len(st.Members), st.Quorum)
	}
	if n := newestRev(st) - st.Applied; n > health.MaxLag {
		lag = fmt.Sprintf("%d revisions behind", n)
	}
	checks := []check{{name: "loop"}, {name: "quorum", why: quorum}, {name: "lag", why: lag}}

	recovery := recoveryOf(st)
	fail := func(name, why string) { checks = append(checks, check{name: name, why: why}) }
	if st.Joining && !st.Leaving {
		fail("membership", "it is about to become a member")
	}
	if recovery.Closed != "" {
		fail("recovery", recovery.Closed)
	}
	if st.Leaving {
		fail("leaving", "it hands over to others, and ends")
	}
	if recovery.Mode == proto.ModeDurable && status.IsLate(recovery.BehindMS) {
		fail("journals", "writes wait until they are on disk at a majority of the members")
	}
	if why := status.WhyUnsaved(recovery); why != "" {
		fail("journal of this node", why)
	} else if own := recovery.Own; own != nil && own.Problem != "" {
		checks = append(checks, check{name: "journal of this node", why: own.Problem, warning: true})
	}
	return checks
}

// etcdCheck returns the check of the port for etcd's clients. A node without that port fails it.
func etcdCheck(st *proto.EtcdStatus) check {
	c := check{name: "etcd"}
	switch {
	case st == nil:
		c.why = "the node runs without -etcd"
	case !st.Serves:
		c.why = cmp.Or(st.Problem, "doozer-etcd starts")
	}
	return c
}

func (rq *request) isVerbose() bool { return rq.r.URL.Query().Has("verbose") }

// serveLive reports whether the node's loop answers. A node that has ended is alive: its process
// looks for the cluster again, or is about to end by itself.
func (rq *request) serveLive() error {
	if _, err := rq.statusInTime(); err != nil && !errors.Is(err, api.ErrReadonly) {
		return otherError(http.StatusServiceUnavailable, "not alive")
	}
	io.WriteString(rq.w, "ok\n")
	return nil
}

var errNoNode = errors.New("there is no node")

// statusInTime returns the node's status. The node's loop has to answer, so an answer shows that
// the loop is running.
func (rq *request) statusInTime() (*proto.Status, error) {
	if rq.cfg.Node == nil {
		return nil, errNoNode
	}
	ctx, cancel := context.WithTimeout(rq.ctx, healthTimeout)
	defer cancel()
	return rq.cfg.Node.Status(ctx)
}

// serveReady reports whether reads and writes work. With ?etcd, the port for etcd's clients has to
// serve, too. With ?verbose it lists the checks, and then the verdict.
func (rq *request) serveReady() error {
	var checks []check
	st, err := rq.statusInTime()
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		checks = []check{{name: "loop", why: "it takes no turns"}}
	case err != nil:
		checks = []check{{name: "loop", why: err.Error()}}
	default:
		checks = readinessChecks(st)
		if rq.r.URL.Query().Has("etcd") {
			checks = append(checks, etcdCheck(st.Etcd))
		}
	}

	status, text, list := http.StatusOK, "ok\n", ""
	for _, c := range checks {
		switch {
		case c.why == "":
			list += fmt.Sprintf("[+]%s ok\n", c.name)
		case c.warning:
			list += fmt.Sprintf("[!]%s: %s\n", c.name, c.why)
		default:
			list += fmt.Sprintf("[-]%s failed: %s\n", c.name, c.why)
			status, text = http.StatusServiceUnavailable, "not ready\n"
		}
	}
	if rq.isVerbose() {
		text = list + verdictText(rq.assess(st, err))
	}

	rq.w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	rq.w.WriteHeader(status)
	io.WriteString(rq.w, text)
	return nil
}

// newestRev returns the highest revision that any node is known to have applied.
func newestRev(st *proto.Status) int64 {
	newest := st.Applied
	for _, m := range st.Members {
		newest = max(newest, m.Applied)
	}
	return newest
}

// membersHeard returns how many members this node considers alive.
func membersHeard(st *proto.Status) (n int) {
	for _, m := range st.Members {
		if !m.Suspect {
			n++
		}
	}
	return n
}
