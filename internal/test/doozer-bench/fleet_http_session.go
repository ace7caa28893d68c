package main

import (
	"context"
	"fmt"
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

// httpRenewal is a renewal at one node. The last two fields are its result.
type httpRenewal struct {
	node  int
	sent  time.Time
	grant httpGrant
	err   error
}

// httpSession renews a persistent session, as renewal.ts does.
type httpSession struct {
	*httpProgram
	grant   httpGrant
	renewed time.Time // when the last answered renewal was sent

	open   []*httpRenewal // the oldest first; at most one for each node
	ended  chan *httpRenewal
	failed []int     // the nodes of this round
	rounds int       // that have failed in a row
	resume time.Time // when the next round may begin
	jitter float64   // the part of the cluster's hint by which the next hedge is delayed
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
		if r.sent.After(s.renewed) {
			delay = s.choice.crowd.hedgeDelay(lease, inDoubt, s.jitter)
			open = append(open, time.Since(r.sent)-delay)
		}
	}
	step, wait := nextRenewalStep(age-delay, lease, open, inDoubt)
	if wait = max(wait, time.Until(s.resume)); wait > 0 {
		return wait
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

func (s *httpSession) renewAt(ctx context.Context, node int, step renewalStep) {
	r := &httpRenewal{node: node, sent: time.Now()}
	s.open, s.jitter = append(s.open, r), rand.Float64()
	call := httpCall{read: decodeInto(&r.grant), httpRequest: httpRequest{
		method: "PUT", target: "/v1/sessions/" + s.grant.Name,
		headers: fmt.Sprintf("Doozer-Lease-Ms: %d\r\n", s.grant.LeaseMS),
	}}
	if step == sendRenewal {
		call.queueTime = min(time.Duration(s.grant.LeaseMS)*time.Millisecond/20, httpQueueTime)
	}
	s.renewals.Add(1)
	go func() {
		r.err = s.attempt(ctx, node, call, httpLongestAttempt, httpLongestAttempt)
		s.renewals.Add(-1)
		s.ended <- r
	}()
}

// noteResult counts a renewal. Requests move to its node if it has overtaken one at theirs.
func (s *httpSession) noteResult(r *httpRenewal) {
	at := slices.Index(s.open, r)
	s.open = slices.Delete(s.open, at, at+1)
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
	first := s.choice.order()[0]
	isOvertaken := slices.ContainsFunc(s.open[:at], func(earlier *httpRenewal) bool { return earlier.node == first })
	if isOvertaken || slices.Contains(s.failed, first) {
		s.choice.beginWith(r.node)
	}
	s.grant, s.failed, s.rounds, s.resume = r.grant, nil, 0, time.Time{}
}
