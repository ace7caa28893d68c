package main

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"
)

// problems are the broken promises that a check found, one in each line.
type problems []string

func (p *problems) add(format string, args ...any) { *p = append(*p, fmt.Sprintf(format, args...)) }

// err returns an error that lists the first ones, or nil if there are none.
func (p problems) err() error {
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
func (r *result) countOp(o op) {
	if o.verb == get || o.out != done {
		return
	}
	r.writes++
	if o.durable {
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
