package web

import (
	"context"
	"errors"
	"strings"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/proto"
)

// This file shows the verdict of package health over HTTP.

// healthInfo is the answer of /v1/health.
type healthInfo struct {
	State    health.State   `json:"state"`
	Findings health.Verdict `json:"findings"`        // the worst first
	Steps    string         `json:"steps,omitempty"` // the command that prints the manual for the first finding
}

func newHealthInfo(v health.Verdict) healthInfo { return healthInfo{v.State(), v, v[0].Steps()} }

// serveHealth answers with the verdict. The status is 200 in every state, unlike that of /readyz.
func (rq *request) serveHealth() error {
	v := rq.assess(rq.statusInTime())
	return rq.send(newHealthInfo(v))
}

// assess returns the verdict for the sender, from the result of a request for the node's status. It
// names no directory that the sender cannot see.
func (rq *request) assess(st *proto.Status, err error) health.Verdict {
	switch {
	case errors.Is(err, api.ErrReadonly): // The node has stopped, and its process looks for the cluster again.
		own := health.NewWait("this node", health.ForOthers(health.ForCluster))
		return health.Assess(health.Facts{Waiting: []health.Wait{own}})
	case errors.Is(err, context.DeadlineExceeded):
		return health.Assess(health.Facts{Stuck: errors.New("its main loop does not answer")})
	case err != nil:
		return health.Assess(health.Facts{Stuck: err})
	}
	sight.HideStatus(st, rq.who.User())
	facts := health.ReadFacts(st, rq.cfg.Store.View())
	facts.Busiest = rq.busiestClient
	return health.Assess(facts)
}

// verdictText returns a verdict with a line for each finding.
func verdictText(v health.Verdict) string { return strings.Join(v.Lines(), "\n") + "\n" }

// verdictPage returns a verdict as plain text for a browser. Each clause has a line, and so has a
// command, which can be copied as it is.
func verdictPage(v health.Verdict, commands []string) (text string) {
	breaks := []string{"; ", ";\n", health.ForDecision, health.ForDecision + "\n\n"}
	for _, command := range commands {
		breaks = append(breaks, " "+command, "\n\n    "+command)
	}
	inLines := strings.NewReplacer(breaks...)
	for _, f := range v {
		text += string(f.State) + ": " + inLines.Replace(f.Why) + "\n\n" + f.Cure + ".\n\n"
	}
	return text + "steps: " + v[0].Steps()
}

// healthMetrics sends a health verdict as metrics. Alerts fire on the labels state and cause, which are
// stable, and take their texts from the other labels.
func healthMetrics(to metrics, v health.Verdict) {
	gauge(to, "health", "The state of the cluster, as this node sees it: 0 well, 1 at risk, 2 down.", v.State().Rank())
	for _, f := range v {
		gauge(to, "health_info", "Always 1; a series for each line that doozer status begins with.",
			1, "state", string(f.State), "cause", f.Cause.Name, "why", f.Why, "cure", f.Cure, "section", f.Section())
	}
}
