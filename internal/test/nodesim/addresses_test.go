package nodesim

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"
)

// The members return at new addresses so quickly that each still gets the tree, and none its slot.
// Nothing answers at the old addresses, so only the journals show that the members have ended.
func TestMembersMoveInQuickSuccession(t *testing.T) {
	for _, l := range []layout{{members: 3}, {members: 3, fast: true}, {members: 5}} {
		all := l.withJournals()
		for _, moved := range []string{all, all[1:]} {
			t.Run(fmt.Sprint(moved, " of ", all, " fast=", l.fast), func(t *testing.T) {
				t.Parallel()
				s := on(l, seconds(1))
				for _, name := range moved {
					s = s.then(moveHost.on(string(name)), start.on(string(name)), sleep(20*time.Millisecond))
				}
				s = s.then(expectWhole.on("")).within(100 * time.Second) // copies from the old addresses time out first
				mustPass(t, s, 0)
			})
		}
	}
}

// The new node on a is registered and has no slot yet, when b moves and c fails. Only b's
// announcement, or its request for a newer tree, shows that its member has ended. In the fast mode, no
// node gives up the cluster without that proof.
func TestRequestForTreeShowsEndOfMember(t *testing.T) {
	s := on(layout{members: 3, fast: true}, seconds(1), moveHost.on("a"), start.on("a"), seconds(3),
		moveHost.on("b"), start.on("b"), sleep(20*time.Millisecond), cutPower.on("c"), seconds(15),
		start.on("c"), expectWhole.on("")).within(100 * time.Second)
	o := mustPass(t, s, 0)
	withoutC := o.log[:strings.LastIndex(o.log, "STEP      start c")]
	if !strings.Contains(withoutC, "too many of its members have exited") {
		o.failure = errors.New("no node has noticed that a majority has ended")
		t.Fatal(describe(s, 0, o))
	}
}

// a has registered its new address, and has no slot yet. Only b knows the addresses of both.
func TestMemberMovesBesideRegisteredNode(t *testing.T) {
	s := on(layout{members: 3}, seconds(1), moveHost.on("a"), start.on("a"), seconds(3),
		moveHost.on("b"), start.on("b"), sleep(20*time.Millisecond), cutPower.on("c"), expectServing.on("ab"))
	mustPass(t, s.within(100*time.Second), 0)
}
