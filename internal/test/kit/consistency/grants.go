package consistency

import (
	"cmp"
	"fmt"
	"slices"
	"time"
)

// Grant is a time during which a program held a lock, for certain.
type Grant struct {
	Holder      int
	Token       int64
	From, Until time.Duration // on the history's clock
}

func (g Grant) String() string {
	return fmt.Sprintf("holder %d with token %d from %.3f to %.3f", g.Holder, g.Token,
		g.From.Seconds(), g.Until.Seconds())
}

// CheckGrants finds locks with two holders, and tokens that fell.
func CheckGrants(list []Grant) (wrong Problems) {
	list = slices.SortedFunc(slices.Values(list), func(a, b Grant) int { return cmp.Compare(a.From, b.From) })
	for i := 1; i < len(list); i++ {
		last, next := list[i-1], list[i]
		if next.From < last.Until {
			wrong.Add("a lock had two holders: %v, and %v", last, next)
		}
		if next.Token <= last.Token {
			wrong.Add("a token fell: %v, and then %v", last, next)
		}
		if last.Until > next.Until { // the longer one can overlap with later ones, too
			list[i].Until, list[i].Holder = last.Until, last.Holder
		}
	}
	return wrong
}

// CheckSemaphore finds grants that exceed a limit or skip the queue, and tokens that came twice.
//
// A place is in the queue from before all higher tokens until its grant ends. So when a grant
// begins, fewer than limit grants with lower tokens may end later.
func CheckSemaphore(list []Grant, limit int) (wrong Problems) {
	for i, g := range list {
		var holders, ahead []Grant
		for k, other := range list {
			if k < i && other.Token == g.Token {
				wrong.Add("a semaphore gave a token twice: %v, and %v", other, g)
			}
			if k != i && other.From <= g.From && g.From < other.Until {
				holders = append(holders, other)
			}
			if other.Token < g.Token && g.From < other.Until {
				ahead = append(ahead, other)
			}
		}
		if len(holders) >= limit {
			wrong.Add("a semaphore of %d had too many holders: %v, next to %v", limit, g, holders)
		} else if len(ahead) >= limit {
			wrong.Add("a semaphore of %d served out of order: %v, before the end of %v", limit, g, ahead)
		}
	}
	return wrong
}
