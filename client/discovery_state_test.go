package client

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/services"
)

// instanceEvent returns the registration of a value in /services/web.
func instanceEvent(name, value string) Event {
	return Event{Path: "/services/web/" + name, Value: []byte(value), Rev: 1, instance: services.FieldsOf([]byte(value), nil)}
}

// plainInstances lists the instances of a view without a tally or an earlier list.
func plainInstances(view *View) (all, active []Instance) {
	usable := slices.DeleteFunc(slices.Collect(view.All()), func(f File) bool { return f.instance.Unusable != nil })
	best := int32(1 << 30)
	for _, f := range usable {
		best = min(best, f.instance.GetRank())
	}
	for _, f := range usable {
		if all = append(all, newInstance(&f, best)); f.instance.GetRank() == best {
			active = append(active, newInstance(&f, best))
		}
	}
	return all, active
}

// The lists and picks of a large service are right after random changes, in whatever order its states are read.
func TestServiceStates(t *testing.T) {
	r := rand.New(rand.NewPCG(3, 4))
	views := []*View{new(View)}
	for range 150 {
		var changes []Event
		for range 1 + r.IntN(12) {
			value := fmt.Sprintf(`{"host":"h","priority":%d,"weight":%d}`, min(r.IntN(300), 1), r.IntN(4))
			ev := instanceEvent(fmt.Sprint(r.IntN(500)), []string{value, value, value, "?"}[r.IntN(4)])
			ev.Del = r.IntN(5) == 0
			changes = append(changes, ev)
		}
		views = append(views, views[len(views)-1].withChanges(changes))

		view := views[max(len(views)-1-r.IntN(3), 0)]
		state := &serviceState{files: view.files, prefix: "/services/web/"}
		all, active := plainInstances(view)
		assert.T(t, reflect.DeepEqual(active, state.activeInstances()) && reflect.DeepEqual(all, state.allInstances()))
		assert.T(t, cap(state.all) == len(all) && cap(state.active) == len(active))
		slices.Reverse(state.all) // a program that reorders its list affects neither picks nor later lists

		except := slices.DeleteFunc(slices.Clone(all), func(Instance) bool { return r.IntN(100) > 0 })
		var tickets []string
		for _, in := range active {
			if !slices.ContainsFunc(except, func(e Instance) bool { return e.Name == in.Name }) {
				tickets = append(tickets, slices.Repeat([]string{in.Name}, max(in.Weight, 1))...)
			}
		}
		for ticket, name := range tickets {
			var count int64
			in, _ := state.pick(func(n int64) int64 { count = n; return int64(ticket) }, except)
			if in.Name != name || int(count) != len(tickets) {
				t.Fatalf("ticket %d of %d picks %q; want %q of %d", ticket, count, in.Name, name, len(tickets))
			}
		}
	}
}

// A program that only picks pays for no list.
func TestPickBuildsNoList(t *testing.T) {
	view := new(View).withChanges([]Event{instanceEvent("a", "a:1"), instanceEvent("b", "b:1")})
	state := &serviceState{files: view.files, prefix: "/services/web/"}
	var picked Instance
	assert.Equal(t, 0.0, testing.AllocsPerRun(10, func() { picked, _ = state.pick(func(int64) int64 { return 1 }, nil) }))
	assert.T(t, picked.Address == "b:1" && state.all == nil, picked)
}
