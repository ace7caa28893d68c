package main

import (
	"errors"
	"flag"
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

func TestFleetIsUpToDateWithItsLastProgram(t *testing.T) {
	tally, a, b := newFleetTally(2), -1, -1
	for _, step := range []struct {
		program *int
		text    string
		want    int
	}{{&a, "0", -1}, {&a, "0", -1}, {&a, "2", -1}, {&b, "1", 1}, {&b, "3", 2}} {
		assert.Equal(t, nil, tally.noteConfig(step.program, configFiles, step.text))
		assert.Equal(t, step.want, tally.nextReport().Version)
	}

	assert.Equal(t, 1, tally.nextReport().countCurrent(3))
	assert.Equal(t, 0, tally.nextReport().countCurrent(4))

	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, "1"), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles, ""), errWrong))
	assert.T(t, errors.Is(tally.noteConfig(&a, configFiles-1, "3"), errWrong))
}

func TestHandshakesCountAcrossRestarts(t *testing.T) {
	page := clientsSeries + "_max 9\n" + clientsSeries + " 7\n"
	value, err := findSeries(page, clientsSeries)
	assert.T(t, value == 7 && err == nil, value, err)
	_, err = findSeries(page, completedSeries)
	assert.NotEqual(t, nil, err)

	seen, procs := make(counters), []*testcluster.Process{{}, {}}
	assert.Equal(t, 30.0, seen.advance(procs, []float64{10, 20}))
	procs[0] = new(testcluster.Process)
	assert.Equal(t, 13.0, seen.advance(procs, []float64{12, 21}))
}

func TestFleetFlagsChooseGoals(t *testing.T) {
	b, flags := &bench{programs: 3000, only: only{"fleet"}}, flag.NewFlagSet("", flag.ContinueOnError)
	b.addFleetFlags(flags)
	assert.NotEqual(t, nil, flags.Set("faults", "flood"))
	assert.Equal(t, nil, flags.Parse([]string{"-faults", "pause"}))
	sections, err := b.selectSections()
	assert.Equal(t, nil, err)
	for g, want := range map[goal]bool{
		{row: handshakesRow(pauseFault), most: 1500}: true,
		{row: staleRow(pauseFault)}:                  true,
		{row: staleRow(killFault)}:                   false,
	} {
		assert.Equal(t, want, slices.Contains(sections[0].goals, g), g)
	}

	b.out = "../../doc/bench.md"
	_, err = b.selectSections()
	assert.NotEqual(t, nil, err)
}

func TestLastReport(t *testing.T) {
	for output, want := range map[string]int{
		"":                                      -1,
		`{"Version":1`:                          -1,
		"{\"Version\":1}\n":                     1,
		"{\"Version\":1}\n{\"Version\":2}\n{\"": 2,
	} {
		assert.Equal(t, want, lastReport(output).Version, output)
	}
}
