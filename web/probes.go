package web

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/proto"
)

// healthTimeout limits the time for a health check's answer. Most checkers wait one second.
const healthTimeout = 800 * time.Millisecond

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

// statusInTime returns the node's status. The node's loop has to answer, so an answer shows that
// the loop is running.
func (rq *request) statusInTime() (*proto.Status, error) {
	ctx, cancel := context.WithTimeout(rq.ctx, healthTimeout)
	defer cancel()
	return rq.cfg.Node.Status(ctx)
}

// serveReady serves /readyz, which reports whether reads and writes work. URL parameters add checks:
// ?etcd that the port for etcd's clients serves, ?links that a starting node has links to all live
// members, and ?memory that it does not lack memory while the other members have more (see
// health.FirstMemory). With ?verbose the answer lists the checks, and then the cluster's health.
func (rq *request) serveReady() error {
	var checks []health.Check
	st, err := rq.statusInTime()
	switch {
	case errors.Is(err, context.DeadlineExceeded):
		checks = []health.Check{{Name: "loop", Why: "it takes no turns"}}
	case err != nil:
		checks = []health.Check{{Name: "loop", Why: err.Error()}}
	default:
		checks = health.Readiness(st)
		if rq.r.URL.Query().Has("etcd") {
			checks = append(checks, health.EtcdCheck(st.Etcd))
		}
		if rq.r.URL.Query().Has("links") {
			checks = append(checks, rq.firstLinks.Check(st, time.Now()))
		}
		if rq.r.URL.Query().Has("memory") {
			checks = append(checks, rq.firstMemory.Check(st))
		}
	}

	status, text, list := http.StatusOK, "ok\n", ""
	for _, c := range checks {
		switch {
		case c.Why == "":
			list += fmt.Sprintf("[+]%s ok\n", c.Name)
		case c.Warning:
			list += fmt.Sprintf("[!]%s: %s\n", c.Name, c.Why)
		default:
			list += fmt.Sprintf("[-]%s failed: %s\n", c.Name, c.Why)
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
