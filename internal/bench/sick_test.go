package main

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
)

func findAilment(name string) ailment {
	all := allAilments()
	return all[slices.IndexFunc(all, func(a ailment) bool { return a.name == name })]
}

// disturbedLinks returns the links on which a packet is lost or late.
func disturbedLinks(r *sickRun) string {
	hit := slices.DeleteFunc(strings.Fields("01 02 03 10 12 13 20 21 23 30 31 32"), func(link string) (arrived bool) {
		r.accept(int(link[0]-'0'), packetTo(int(link[1]-'0'), 0), time.Now())
		r.deliverDue(time.Now().Add(ms), func(int, []byte) { arrived = true })
		return arrived
	})
	return strings.Join(hit, " ")
}

// Site 2 is sick, and site 3 has the programs. "23" is the link from the first to the second.
func TestAilmentsHitTheirLinks(t *testing.T) {
	for name, want := range map[string]string{
		"deaf": "02 12 32", "one-link": "12 21", "flaps": "02 12 20 21 23 32", "delay": "02 12 20 21 23 32",
		"congested": "01 02 10 12 20 21", "congested-1-down": "01 02 10 12 20 21 23 32",
	} {
		synctest.Test(t, func(t *testing.T) {
			r, result := new(bench).newSickRun(spreadEtcd{}, 3, 2), make(chan error, 1)
			ctx, cure := context.WithCancel(t.Context())
			go func() { result <- findAilment(name).cause(ctx, r) }()
			synctest.Wait()
			hit := disturbedLinks(r)
			cure()
			assert.Equal(t, nil, <-result)
			assert.Equal(t, want, hit, name)
			require.ErrorIs(t, findAilment(name).cause(ctx, r), errNoFault)
		})
	}
}

// 2.5 times the healthy latency misses the goals of pinned clients, and meets those of programs.
func TestSickGoals(t *testing.T) {
	figures := newSickTable([]sickColumn{{title: "Doozer"}})
	ailments := []ailment{findAilment(noAilment), findAilment("flaps")}
	for i, took := range []time.Duration{2 * ms, 5 * ms} {
		r := new(bench).newSickRun(spreadDoozer{}, 3, 2)
		for _, s := range appendStreams(appendStreams(nil, nil, pinnedGroup, 1), nil, programsGroup, 1) {
			r.addTiming(s.row, 0, took, 0)
			r.failed[s.row] = i
		}
		r.failedEarly = i
		figures.addRound(ailments[i], []*sickRun{r})
	}
	figures.addGoals(ailments)
	assert.Equal(t, 2, strings.Count(figures.pinned.checkGoals(), "goal MISSED"))
	assert.Equal(t, 2, strings.Count(figures.programs.checkGoals(), "goal met"))
	require.Contains(t, figures.losses.String(), "in the first 10 s: flaps | 1 |")
	assert.Equal(t, 1, strings.Count(figures.losses.checkGoals(), "goal MISSED"))
	require.Contains(t, figures.losses.checkGoals(), "afterwards: flaps, Doozer: at most 0, and it is 3")
}

// Each cluster runs once, and etcd with a sick non-leader has as much of the machine as Doozer.
func TestSickStagesAreFair(t *testing.T) {
	ailments := slices.DeleteFunc(allAilments(), func(a ailment) bool { return a.label == "" })
	cells, stages := new(bench).planSickRound(ailments, 3)
	assert.Equal(t, 3*len(ailments)-2, len(slices.Concat(stages...)))
	var got []string
	for _, row := range cells {
		sizes := row[0].ailment.name + " "
		for _, r := range row {
			stage := slices.IndexFunc(stages, func(s []*sickRun) bool { return slices.Contains(s, r) })
			sizes += strconv.Itoa(len(stages[stage]))
		}
		got = append(got, sizes)
	}
	const want = "healthy 222, stalls 333, loss-2 333, loss-10 333, narrow 113, congested 333"
	assert.Equal(t, want, strings.Join(got, ", "))
}

// A narrow link carries its capacity to the member, from all sites together, and drops the excess.
func TestNarrowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, result := new(bench).newSickRun(spreadEtcd{}, 3, 2), make(chan error, 1)
		ctx, cure := context.WithCancel(t.Context())
		go func() { result <- findAilment(narrowLink).cause(ctx, r) }()
		synctest.Wait()
		send := func(from, to int) { r.accept(from, append(packetTo(to, 0), make([]byte, 1250-21)...), time.Now()) }
		for i := range 100 { // each takes 10 ms
			send(i%2, 2)
			send(0, 1)
		}
		send(2, 0)

		var arrived [3]int
		count := func(to int, _ []byte) { arrived[to]++ }
		r.deliverDue(time.Now().Add(105*ms), count)
		assert.Equal(t, [3]int{1, 100, 10}, arrived)
		r.deliverDue(time.Now().Add(time.Minute), count)
		assert.Equal(t, int(narrowQueue/(10*ms)), arrived[2])
		cure()
		assert.Equal(t, nil, <-result)
	})
}

// The narrow link is compared with a dead member, and its failed writes count from the onset.
func TestNarrowGoals(t *testing.T) {
	figures := newSickTable([]sickColumn{{title: "Doozer"}})
	ailments := []ailment{findAilment(deadMember), findAilment(narrowLink)}
	for i, took := range []time.Duration{2 * ms, 5 * ms} {
		r, row := new(bench).newSickRun(spreadDoozer{}, 3, 2), sickRow(pinnedGroup, writes)
		r.addTiming(row, 0, took, 0)
		r.failed[row], r.failedEarly = i, i
		figures.addRound(ailments[i], []*sickRun{r})
	}
	figures.addGoals(ailments)
	require.Contains(t, figures.pinned.checkGoals(), "goal MISSED: narrow: writes, Doozer: at most 4, and it is 5")
	require.Contains(t, figures.losses.checkGoals(), "throughout: narrow, Doozer: at most 0, and it is 1")
}
