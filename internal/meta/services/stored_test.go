package services

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
)

// Journals keep these notes, and nodes of two releases read them during a roll. So their texts must not change.

func TestStoredNotesOfRegistrations(t *testing.T) {
	for note, want := range map[string]linkFacts{
		`registered:{}`: {},
		`registered:{"checked":true,"long":true,"since":7,"claimed":9}`: {IsChecked: true, IsLong: true, Since: 7, Claimed: 9},
		`registered:{"checked":true}` + "\ndisk at 81%":                 {IsChecked: true, Warning: "disk at 81%"},
	} {
		f := LinkedFile{LinkFields: origin.AppendNote(nil, []byte(note))}
		facts, ok := f.facts()
		assert.T(t, ok, note)
		assert.Equal(t, want, facts)
		assert.Equal(t, note, string(want.note()))
	}
	assert.T(t, HasWarning(origin.AppendNote(nil, []byte("health-check:warning"))))
	assert.T(t, !HasWarning(origin.AppendNote(nil, []byte("health-check:"))))
}

func TestStoredMarkOfInheritedDrain(t *testing.T) {
	const note = "drained-host:h1 \n" +
		`{"sum":0,"drains":[{"host":"h1","by":"ann@10.0.0.9","time":1798761600000,"inherited":true,"writers":["ann"]}]}`
	r := Record{DrainMark: markFile("web@10.0.0.1", "", note)}
	drains := r.Drains()
	assert.Equal(t, 1, len(drains))
	assert.Equal(t, []string{"h1", "ann@10.0.0.9"}, []string{drains[0].Host, drains[0].By})
	assert.Equal(t, []string{"ann", "web"}, drains[0].writers)

	drains[0].isInherited, drains[0].writers = true, []string{"ann"}
	assert.Equal(t, note, string(drains.encode().Note))
}
