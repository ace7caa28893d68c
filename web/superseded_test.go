package web

import (
	"net/http"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// B and then C were forced from A. D is a restore of A, and X is unrelated.
func TestSupersededNodeRefusesClientsOfForcedCluster(t *testing.T) {
	urls, values := map[string]string{}, map[string]string{"junk": "z.!"}
	for id, line := range map[string][]ctl.Fork{
		"A": nil, "X": nil,
		"B": {{From: "A", To: "B", Kind: ctl.ForkForced, Declared: 9}},
		"C": {{From: "A", To: "C", Kind: ctl.ForkForced, Declared: 100}},
		"D": {{From: "A", To: "D", Kind: ctl.ForkRestored}},
	} {
		w := newWriter(t, store.Config{})
		w.set(ctl.ID, id)
		w.set(ctl.Line, string(ctl.FormatLine(line)))
		_, urls[id] = start(t, Config{Store: w.Store, Node: lone{w}})
		values[id] = get(t, urls[id]+"/v1/files/missing").Header.Get(forcedHeader)
	}
	assert.T(t, values["A"] == "" && values["B"] < values["C"], values)

	for used, value := range values {
		for id, url := range urls {
			want := http.StatusOK
			if move := used + id; move == "BA" || move == "CA" || move == "CB" {
				want = http.StatusServiceUnavailable
			}
			assert.Equal(t, want, get(t, url+"/v1/files/ctl/id", forcedHeader, value).StatusCode, used, id)
			assert.Equal(t, http.StatusOK, get(t, url+"/v1/files/ctl/id").StatusCode)
		}
	}
}
