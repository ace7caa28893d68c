package nodesim

import (
	"testing"
	"time"
)

// onSlowNetwork returns a scenario in which each message between servers takes a time during the steps.
func onSlowNetwork(l layout, delay time.Duration, steps ...step) scenario {
	l.ledger = true
	s := on(l, delayLinks.on(l.servers()).by(delay), seconds(10)).then(steps...).then(heal.on(l.servers()))
	s.patience = 100 * time.Second
	return s
}

var slowRecoveries = []script{
	{
		name: "two of three return after a power cut",
		scenario: onSlowNetwork(layout{members: 3}, slowestMessage, cutPower.on("abc"), start.on("ab"),
			expectProgress.on("ab").by(restartTime)),
	},
	{
		name: "a survivor continues with two hosts that return",
		scenario: onSlowNetwork(layout{members: 5}, slowestMessage, cutPower.on("abde"), start.on("a"), seconds(3),
			start.on("b"), expectProgress.on("abc").by(restartTime)),
	},
	{
		name: "only the founder has quorum",
		scenario: onSlowNetwork(layout{members: 5, idOrder: "abcde"}, slowestMessage, append(cutLinks("ad ae bc bd be"),
			cutPower.on("abcde"), start.on("abcde"), expectProgress.on("cde").by(restartTime))...),
	},
	{
		name: "a spare replaces a dead member",
		scenario: onSlowNetwork(layout{members: 3, spares: 1, shortTimeout: true}, slowestMessage,
			cutPower.on("c"), expectJournals.on("abd")),
	},
	{
		name: "a spare takes a slot before a stop costs quorum",
		scenario: onSlowNetwork(layout{members: 3, spares: 1}, 260*time.Millisecond, cutPower.on("c"), seconds(5),
			stop.on("b"), awaitEnd.on("b"), expectProgress.on("ad").by(onsetTime)),
	},
}

// Promise: connected-quorum-recovers
func TestRecoveryOnSlowNetwork(t *testing.T) {
	for _, s := range slowRecoveries {
		runScript(t, s.name, s.scenario)
	}
}
