package main

import (
	"context"
	"fmt"
	"math"
	"math/rand/v2"
	"net/http"
	"slices"
	"time"
)

// renewalStep is what a session does next, by its name in client/testdata/renewal.json.
type renewalStep string

const (
	waitToRenew  renewalStep = "wait"
	sendRenewal  renewalStep = "send"
	hedgeRenewal renewalStep = "hedge"
	giveUpLocks  renewalStep = "give up locks"
	hedgeEarly   renewalStep = "early hedge" // not in that table
)

// nextRenewalStep is the rule of all clients. age is the time since the last answered renewal was
// sent, and open has that time for each later one. A wait lasts until the step would change.
func nextRenewalStep(age, lease time.Duration, open []time.Duration, inDoubt bool) (renewalStep, time.Duration) {
	step, wait, left := sendRenewal, lease/3-age, lease*4/5-age
	if len(open) > 0 {
		step, wait = hedgeRenewal, max(lease*11/20-age, lease/6-slices.Min(open))
	}
	switch {
	case left <= 0 && !inDoubt:
		return giveUpLocks, 0
	case wait <= 0:
		return step, 0
	case inDoubt:
		return waitToRenew, wait
	}
	return waitToRenew, min(wait, left)
}

// httpGrant is a node's answer about a session.
type httpGrant struct {
	Name       string `json:"session"`
	LeaseMS    int64  `json:"lease_ms"`
	PatienceMS int64  `json:"patience_ms"`
}

// httpRenewal is a renewal at one node. grant and err are its result.
type httpRenewal struct {
	*httpAttempt
	isEarly bool // it is a hedge by the rule for all late requests
	sent    time.Time
	grant   httpGrant
}

// httpSession renews a persistent session, as renewal.ts does.
type httpSession struct {
	*httpProgram
	grant   httpGrant
	renewed time.Time // when the last answered renewal was sent

	open     []*httpRenewal // the oldest first; at most one for each node
	unhedged *httpRenewal   // the open one that may get an early hedge
	ended    chan *httpRenewal
	failed   []int     // the nodes of this round
	rounds   int       // that have failed in a row
	resume   time.Time // when the next round may begin
	jitter   float64   // the part of the cluster's hint by which the next hedge is delayed
}

// keepAlive returns when the cluster has ended the session, or ctx ends.
func (s *httpSession) keepAlive(ctx context.Context) {
	s.ended = make(chan *httpRenewal, len(s.choice.nodes))
	defer s.inDoubt.Store(false)
	for {
		select {
		case <-time.After(s.takeStep(ctx)):
		case r := <-s.ended:
			if statusOf(r.err) == http.StatusNotFound {
				return
			}
			s.noteResult(r)
		case <-ctx.Done():
			return
		}
	}
}

// takeStep does what is due, and returns the time until the next step.
func (s *httpSession) takeStep(ctx context.Context) time.Duration {
	age, lease := time.Since(s.renewed), time.Duration(s.grant.LeaseMS)*time.Millisecond
	inDoubt := age >= lease*4/5
	s.inDoubt.Store(inDoubt)
	s.choice.crowd.hintMS.Store(s.grant.PatienceMS)
	longestPause := lease / 3
	if !inDoubt {
		longestPause = lease / 24
	}

	var delay time.Duration
	var open []time.Duration
	for _, r := range s.open {
		if r.sent.After(s.renewed) && !r.isEarly {
			delay = s.choice.crowd.hedgeDelay(lease, inDoubt, s.jitter)
			open = append(open, time.Since(r.sent)-delay)
		}
	}
	step, wait := nextRenewalStep(age-delay, lease, open, inDoubt)
	if wait = max(wait, time.Until(s.resume)); wait > 0 {
		return min(wait, s.hedgeIfLate(ctx))
	}

	for _, node := range s.choice.order() {
		isOpen := slices.ContainsFunc(s.open, func(r *httpRenewal) bool { return r.node == node })
		if !isOpen && !slices.Contains(s.failed, node) {
			s.renewAt(ctx, node, step)
			return 0
		}
	}
	s.failed, s.resume = nil, time.Now().Add(min(pauseAfterRound(s.rounds, true), longestPause))
	s.rounds++
	return 0
}

// hedgeIfLate sends an early hedge among few clients, and returns the time until the next look.
func (s *httpSession) hedgeIfLate(ctx context.Context) time.Duration {
	if s.unhedged == nil || s.choice.crowd.spread() > 0 {
		return math.MaxInt64
	}
	taken, silence := slices.Clone(s.failed), s.unhedged.silence()
	if wait := s.lateness.limitFor(true) - silence; wait > 0 {
		return wait
	}
	for _, r := range s.open {
		taken = append(taken, r.node)
	}
	node := s.choice.nodeForHedge(taken)
	if node != s.choice.order()[0] {
		if node < 0 || !s.lateness.beginSearch(silence) {
			return httpLeastLate
		}
		s.lateness.endSearch()
	}
	s.renewAt(ctx, node, hedgeEarly)
	return 0
}

func (s *httpSession) renewAt(ctx context.Context, node int, step renewalStep) {
	r := &httpRenewal{httpAttempt: newHTTPAttempt(node), isEarly: step == hedgeEarly, sent: time.Now()}
	s.open, s.jitter = append(s.open, r), rand.Float64()
	call := httpCall{attempt: r.httpAttempt, read: decodeInto(&r.grant), httpRequest: httpRequest{
		method: "PUT", target: "/v1/sessions/" + s.grant.Name,
		headers: fmt.Sprintf("Doozer-Lease-Ms: %d\r\n", s.grant.LeaseMS),
	}}
	if s.unhedged = nil; step == sendRenewal {
		s.unhedged = r
		call.queueTime = min(time.Duration(s.grant.LeaseMS)*time.Millisecond/20, httpQueueTime)
	}
	s.renewals.Add(1)
	go func() {
		r.err = s.attempt(ctx, call, httpLongestAttempt, httpLongestAttempt)
		s.renewals.Add(-1)
		s.ended <- r
	}()
}

// noteResult counts a renewal. Requests move to its node if it has overtaken one at theirs.
func (s *httpSession) noteResult(r *httpRenewal) {
	at := slices.Index(s.open, r)
	s.open = slices.Delete(s.open, at, at+1)
	if s.unhedged == r {
		s.unhedged = nil
	}
	if r.isEarly && r.err != nil {
		return
	}
	if r.sent.After(s.renewed) {
		s.isFailing.Store(r.err != nil)
	}
	if r.err != nil {
		s.failed = append(s.failed, r.node)
		return
	}

	if r.sent.After(s.renewed) {
		s.renewed = r.sent
	}
	for i, other := range s.open {
		other.isDropped.Store(other.isEarly)
		if r.isEarly && i < at {
			s.choice.noteOvertaking(r.node, other.node)
		}
	}
	first := s.choice.order()[0]
	isOvertaken := slices.ContainsFunc(s.open[:at], func(earlier *httpRenewal) bool { return earlier.node == first })
	if isOvertaken || slices.Contains(s.failed, first) {
		s.choice.beginWith(r.node)
	}
	s.grant, s.failed, s.rounds, s.resume = r.grant, nil, 0, time.Time{}
}
