package main

import (
	"bytes"
	"testing"

	"github.com/bmizerany/assert"
	"github.com/google/pprof/profile"
)

// TestProfileNamesNoFile merges profiles of two processes. The result has the functions with their
// lines, and nothing of the machine.
func TestProfileNamesNoFile(t *testing.T) {
	one := func(address uint64) *profile.Profile {
		m := &profile.Mapping{ID: 1, File: "/home/me/doozerd", Start: address}
		f := &profile.Function{ID: 1, Name: "f", Filename: "/home/me/f.go", StartLine: 5}
		l := &profile.Location{ID: 1, Mapping: m, Address: address, Line: []profile.Line{{Function: f, Line: 7}}}
		return &profile.Profile{
			SampleType: []*profile.ValueType{{Type: "samples", Unit: "count"}},
			PeriodType: &profile.ValueType{Type: "cpu", Unit: "nanoseconds"},
			TimeNanos:  int64(address),
			Mapping:    []*profile.Mapping{m},
			Function:   []*profile.Function{f},
			Location:   []*profile.Location{l},
			Sample:     []*profile.Sample{{Location: []*profile.Location{l}, Value: []int64{3}}},
		}
	}

	merged, err := mergeProfiles([]*profile.Profile{one(1000), one(2000)})
	assert.Equal(t, nil, err)
	var file bytes.Buffer
	assert.Equal(t, nil, merged.WriteUncompressed(&file))
	assert.T(t, !bytes.Contains(file.Bytes(), []byte("/home")))
	got, err := profile.ParseUncompressed(file.Bytes())
	assert.Equal(t, nil, err)
	assert.Equal(t, 1, len(got.Sample))
	assert.Equal(t, []int64{6}, got.Sample[0].Value)
	line := got.Sample[0].Location[0].Line[0]
	assert.T(t, line.Function.Name == "f" && line.Function.StartLine == 5 && line.Line == 7, line)
}
