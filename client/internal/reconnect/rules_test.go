package reconnect

import (
	"encoding/json"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"
)

func TestSurveyRule(t *testing.T) {
	b, err := os.ReadFile("../../testdata/near.json")
	assert.Equal(t, nil, err)
	var cases struct {
		Steps []struct {
			Name   string
			Count  int
			Probes [][2]any
			Step   map[string]int
		}
	}
	assert.Equal(t, nil, json.Unmarshal(b, &cases))
	assert.T(t, len(cases.Steps) > 0)

	states := map[any]probeState{"open": probeOpen, "answered": probeAnswered, "failed": probeFailed}
	for _, c := range cases.Steps {
		var probes []probe
		for _, p := range c.Probes {
			probes = append(probes, probe{states[p[0]], time.Duration(p[1].(float64))})
		}
		want := surveyStep{begin: c.Step["begin"], pause: time.Duration(c.Step["pause"])}
		want.winner, want.won = c.Step["winner"]
		_, want.waits = c.Step["pause"]
		assert.Equal(t, want, nextSurveyStep(probes, c.Count, 6), c.Name)
	}
}

func TestRenewalRule(t *testing.T) {
	b, err := os.ReadFile("../../testdata/renewal.json")
	assert.Equal(t, nil, err)
	var cases struct {
		Steps []struct {
			Name             string
			Lease, Age, Wait time.Duration
			Open             []time.Duration
			InDoubt          bool
			Step             RenewalStep
		}
	}
	assert.Equal(t, nil, json.Unmarshal(b, &cases))
	assert.T(t, len(cases.Steps) > 0)
	for _, c := range cases.Steps {
		step, wait := NextRenewalStep(c.Age, c.Lease, c.Open, c.InDoubt)
		assert.Equal(t, []any{c.Step, c.Wait}, []any{step, wait}, c.Name)
	}
}

func TestOrderOfAddresses(t *testing.T) {
	book := addressBook{
		Addresses:  Addresses{Found: map[string]string{"A": "a", "B": "b", "D": "d", "X": "x"}, Given: []string{"c", "d", "g", "y"}},
		avoidUntil: map[string]Time{"b": 2, "c": 1, "g": 3},
	}
	own, orders := &link{addr: "alias", admitted: Admitted{Node: "X"}}, map[string]bool{}
	for seed := range uint64(50) {
		order, random := "", rand.New(rand.NewPCG(seed, 0))
		for range rankNone {
			addrs, _ := book.bestAddrs(0, own, func(addr string) bool { return !strings.Contains(order, addr) }, random)
			order += strings.Join(addrs, "") + " "
		}
		orders[order] = true
	}
	assert.Equal(t, map[string]bool{"ad y cbg x ": true, "da y cbg x ": true}, orders)
}

func TestAlignPause(t *testing.T) {
	const ms = time.Millisecond
	for _, c := range []struct{ pause, date, hint, want time.Duration }{
		{2000 * ms, 0, 0, 2000 * ms},
		{2000 * ms, 99 * ms, 400 * ms, 1901 * ms},
		{1990 * ms, 13 * ms, 0, 1987 * ms}, // a renewal that was a little late keeps its period
		{20 * ms, 30 * ms, 0, -30 * ms},
		{2000 * ms, 99 * ms, largeCrowd, 2000 * ms},
	} {
		got, ok := AlignPause(c.pause, time.Unix(5, 0).Add(c.date), c.hint)
		if got != c.want || ok != (c.hint < largeCrowd) {
			t.Errorf("%+v: got %v, %t", c, got, ok)
		}
	}
}
