package main

import (
	"context"
	"fmt"
)

// level is a number of outstanding requests, and of connections that they are divided over.
type level struct{ outstanding, conns int }

func (l level) String() string {
	if l.conns == 1 {
		return fmt.Sprint(l.outstanding)
	}
	return fmt.Sprintf("%d over %d connections", l.outstanding, l.conns)
}

// requestLevels are many clients that each want little, with up to 16 connections to each of three
// nodes, and a few that want much.
var requestLevels = []level{lone, {16, 16}, {64, 48}, busy, {1024, 48}, {1024, 12}, {256, 3}}

// These levels are also measured in other tables.
var lone, busy = level{1, 1}, level{256, 48}

// kindOfPart has the kinds of requests by the names of their parts.
var kindOfPart = map[string]kind{"set": writes, "get": reads}

// measureLevel measures requests without a client library, for the time of a round.
func (b *bench) measureLevel(ctx context.Context, s *system, k kind, at level, round int) (sample, error) {
	return load{on: s.byFrames(), kind: k, level: at, round: round, warm: b.round / 4, time: b.round}.measure(ctx)
}
