package nodesim

import (
	"fmt"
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
