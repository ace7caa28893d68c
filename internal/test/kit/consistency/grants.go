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
