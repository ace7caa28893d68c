package nodesim

import (
	"errors"
	"strings"
	"testing"
)

// cutLinks cuts the link between each pair of hosts in a list, such as "ac ad".
func cutLinks(pairs string) (steps []step) {
	for pair := range strings.FieldsSeq(pairs) {
		steps = append(steps, cutLink.on(pair))
	}
	return steps
}

// powerCutBeside cuts the power of all members, and breaks links. The first host has the lowest journal.
func powerCutBeside(hosts, pairs string) scenario {
	return on(layout{members: len(hosts), idOrder: hosts, ledger: true}, cutPower.on(hosts)).then(cutLinks(pairs)...)
}

// In none of these scripts may a node give up a cluster.
var besideBrokenLinks = []script{
	{
		name:     "the first of five reaches only one",
		scenario: powerCutBeside("abcde", "ac ad ae").then(start.on("abcde"), expectServing.on("bcde")),
	},
	{
		name:     "the first of three reaches only one",
		scenario: powerCutBeside("abc", "ac").then(start.on("abc"), expectWhole.on("")),
	},
	{
		name: "the first three of seven reach one each",
		scenario: powerCutBeside("abcdefg", "ab ac bc ae af ag bd bf bg cd ce cg").
			then(start.on("abcdefg"), expectServing.on("defg")),
	},
	{
		name: "a majority joins through a member without quorum",
		scenario: powerCutBeside("abcde", "ad ae bc bd be").
			then(start.on("abc"), expectServing.on("a"), seconds(3), start.on("de"), expectServing.on("cde")),
	},
	{
		name:     "a ring of five recovers",
		scenario: powerCutBeside("abcde", "ac ad bd be ce").then(start.on("abcde"), expectWhole.on("")),
	},
	{
		name:     "a member restarts",
		scenario: on(three, cutLink.on("ac"), seconds(4), kill.on("c"), start.on("c"), expectWhole.on("")),
	},
	{
		name:     "a member returns with a new disk",
		scenario: on(three, cutLink.on("ac"), seconds(4), emptyDisk.on("c"), start.on("c"), expectWhole.on("")),
	},
}

// No node gives up a cluster that it knows to have a quorum.
func TestRecoveryBesideBrokenLinks(t *testing.T) {
	for _, s := range besideBrokenLinks {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			o := runLogged(t, s.scenario, 0)
			if o.failure == nil && strings.Contains(o.log, "gave up the cluster") {
				o.failure = errors.New("a node has given up a cluster that could serve")
			}
			if o.failure != nil {
				t.Fatal(describe(s.scenario, 0, o))
			}
		})
	}
}
