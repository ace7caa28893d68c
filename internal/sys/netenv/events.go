package netenv

import (
	"slices"
	"sort"
)

// Events runs the events of a simulation in virtual time, without goroutines. Its zero value begins
// at time 0. The unit of time is the simulation's.
type Events struct {
	Now int
	due []event // pending events, sorted so that the next to run is last
}

type event struct {
	at int
	do func()
}

// After calls do when the time d has passed. Events of the same moment happen in the order in which
// they were added.
func (c *Events) After(d int, do func()) {
	at := c.Now + d
	i := sort.Search(len(c.due), func(i int) bool { return c.due[i].at <= at })
	c.due = slices.Insert(c.due, i, event{at, do})
}

// RunUntil lets time pass until end. It stops earlier if stopped returns true after an event.
func (c *Events) RunUntil(end int, stopped func() bool) {
	for last := len(c.due) - 1; last >= 0 && c.due[last].at <= end; last = len(c.due) - 1 {
		e := c.due[last]
		c.Now, c.due = e.at, c.due[:last]
		e.do()
		if stopped() {
			return
		}
	}
	c.Now = end
}
