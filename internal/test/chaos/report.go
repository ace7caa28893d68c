package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/test/kit/consistency"
)

// violation returns an error that lists the first problems, or nil if there are none.
func violation(p consistency.Problems) error {
	if len(p) == 0 {
		return nil
	}
	return fmt.Errorf("%w:\n%s", errViolated, strings.Join(p[:min(len(p), 30)], "\n"))
}

// result is what an outage cost, or several of them.
type result struct {
	pause      time.Duration // the longest time without service after the last start that the cluster needed
	recoveries int           // clusters that continued an older one
	writes     int           // acknowledged
	durable    int           // of these, durable ones
	lost       int           // acknowledged writes that no node had
	grants     int           // of the lock
}

// countOp adds an operation.
func (r *result) countOp(o consistency.Op) {
	if o.Verb == consistency.Get || o.Out != consistency.Done {
		return
	}
	r.writes++
	if o.Durable {
		r.durable++
	}
}

// add adds another result.
func (r *result) add(o result) {
	r.pause = max(r.pause, o.pause)
	r.recoveries += o.recoveries
	r.writes += o.writes
	r.durable += o.durable
	r.lost += o.lost
	r.grants += o.grants
}

func (r result) String() string {
	return fmt.Sprintf("served after %4d ms; %d recoveries; %d writes, %d of them durable, %d lost; %d grants",
		r.pause.Milliseconds(), r.recoveries, r.writes, r.durable, r.lost, r.grants)
}

var problemLine = regexp.MustCompile(`level=(WARN|ERROR) msg=("(?:[^"\\]|\\.)*"|\S+)`)

// summarizeLogs counts the warnings and errors that the processes logged, so that a person can
// judge them.
func summarizeLogs(hosts []*host) string {
	times := make(map[string]int)
	for _, h := range hosts {
		for _, p := range h.processes() {
			for _, m := range problemLine.FindAllStringSubmatch(p.Stderr.String(), -1) {
				times[m[1]+" "+m[2]]++
			}
		}
	}

	var lines []string
	for line, n := range times {
		lines = append(lines, fmt.Sprintf("%6d  %s\n", n, line))
	}
	slices.Sort(lines)
	slices.Reverse(lines)
	return "warnings and errors in the logs:\n" + strings.Join(lines, "")
}
