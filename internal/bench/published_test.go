package main

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

func readText(t *testing.T, path string) string {
	t.Helper()
	testenv.TrackFile(t, path)
	text, err := os.ReadFile(path)
	assert.Equal(t, nil, err)
	return string(text)
}

// realPages returns a run that would write the repository's pages.
func realPages() *bench {
	return &bench{out: "../../doc/bench.md", readme: "../../README.md"}
}

// publishInCopy publishes a table in copies of the pages, and returns what is derived from it.
func publishInCopy(t *testing.T, name string, figures *table) (page, readme, chart string) {
	t.Helper()
	dir, from := t.TempDir(), realPages()
	b := &bench{out: dir + "/bench.md", readme: dir + "/README.md", version: "v9.8.7", rounds: 3, stdout: io.Discard}
	assert.Equal(t, nil, os.Mkdir(filepath.Dir(b.appendixPath()), 0o700))
	for path, text := range map[string]string{
		b.out: readText(t, from.out), b.readme: readText(t, from.readme),
		b.appendixPath(): "<!-- " + name + " --><!-- end of " + name + " -->",
	} {
		assert.Equal(t, nil, os.WriteFile(path, []byte(text), 0o600))
	}
	assert.Equal(t, nil, b.publishTable(name, figures))
	assert.Equal(t, nil, b.publishSummaries())
	return published(readText(t, b.out)).between(name), readText(t, b.readme), readText(t, filepath.Join(dir, chartFile))
}

func TestSecureSummary(t *testing.T) {
	figures := &table{columns: []string{secureTitle, doozerColumn, gatewayColumn, etcdColumn}}
	figures.add(someWritesRow, 1, 12_000, 1500, 1000)
	figures.add(loneWriteMicrosRow, 1, 50, 200, 100)
	page, readme, chart := publishInCopy(t, secureSection, figures)
	require.Contains(t, page, someWritesRow+" | 12,000 | 1,500 | 1,000 |\n")
	require.Contains(t, readme, "with TLS | 12,000 | 1,000 |\n")
	for _, text := range []string{page, readme} {
		require.Contains(t, text, "Doozer v9.8.7, etcd 3.")
	}
	assert.Equal(t, 3, strings.Count(chart, `class="doozer"`))
	require.Contains(t, chart, ">12×<")
	require.Contains(t, chart, `class="etcd" x="384.0"`)
}

func TestChartHasSickMember(t *testing.T) {
	b, stalls := &bench{build: build{name: doozerColumn}}, findAilment(headlineAilment)
	cells, _ := b.planSickRound([]ailment{stalls}, 3)
	for i, r := range cells[0] {
		r.addTiming(sickRow(pinnedGroup, writes), 0, time.Duration(1+i)*ms, 0)
		r.addTiming(sickRow(programsGroup, writes), 0, time.Duration(4+i)*ms, 0)
	}
	figures := newSickTable(b.sickColumns(3))
	figures.addRound(stalls, cells[0])
	parts := []*table{figures.pinned, figures.programs, figures.losses}
	_, _, chart := publishInCopy(t, sickSection, &table{parts: parts})
	assert.Equal(t, 4, strings.Count(chart, `class="doozer"`))
}

func TestPublishedAilmentsAreDescribed(t *testing.T) {
	appendix := readText(t, realPages().appendixPath())
	for _, a := range allAilments() {
		if a.label != "" {
			require.Contains(t, appendix, formatRow("`"+a.name+"`", a.label))
		}
	}
}

func TestFailoverSummary(t *testing.T) {
	onsets, rolled := &table{columns: []string{onsetTitle}}, &table{columns: []string{rebalanceTitle, doozerColumn}}
	rolled.add(fewestRow, 1, 11)
	for i, r := range planTestOnsets() {
		r.calls["Go"] = []call{{Millis: float64(100 - i)}}
		if r.etcdOptions == nil {
			r.calls["Python"], r.calls["TypeScript"] = []call{{Millis: 1200}}, []call{{Millis: 3, Error: "late"}}
		}
		r.addCalls(onsets)
	}
	onsets.add(failureAfterCommonStart().lostLocksRow(), 3, 16)
	balanced := &table{columns: []string{balancerTitle, doozerLanguages()[0]}}
	for i, a := range failures() {
		balanced.add(a.slowestCallRow(), 1, float64(700+i))
	}
	onsets.note = describeLateness(time.Second, time.Second)
	page, readme, _ := publishInCopy(t, failoverSection, &table{parts: []*table{onsets, balanced, rolled}})
	require.Contains(t, page, "killed:** the slowest call, ms | 100 | 1,200 | 3 | 99 | 98 |\n"+
		"| most failed calls | 0 | 0 | 1 | 0 | 0 |\n")
	require.Contains(t, page, "behind HAProxy:** the slowest call, ms | 704 | - |")
	require.Contains(t, page, "programs start:** most failed or lost locks | - | - | 16 |")
	require.Contains(t, page, "at least 11 of 48 clients")
	require.Contains(t, page, busyWarning)
	require.Contains(t, readme, "the leader), ms | 100 | 98 |\n")
}

func TestChartHasRegions(t *testing.T) {
	figures, doozer := new(table), spreadDoozer{build{name: doozerColumn}}
	for i, on := range []*topology{zones, continent, world} {
		round := regionRound{evenSpread(on, doozer, time.Duration(1+i)*ms), evenSpread(on, spreadEtcd{}, 9*ms)}
		figures.parts = append(figures.parts, regionTable(round))
	}
	_, _, chart := publishInCopy(t, regionsSection, figures)
	assert.Equal(t, 3, strings.Count(chart, ">4.5×<"))
}

func TestSummariesAgreeWithAppendix(t *testing.T) {
	const repair = "run make bench BENCHFLAGS=-redraw"
	appendix := published(readText(t, realPages().appendixPath()))
	for _, s := range realPages().summaries() {
		assert.Equal(t, s.derive(appendix), published(readText(t, s.page)).between(s.marker)+"\n", repair)
		assert.T(t, !commitSuffix.MatchString(s.derive(appendix)), s.marker, "names a commit")
	}
	assert.Equal(t, appendix.chart(), readText(t, "../../doc/"+chartFile), repair)
}

// The README's first claim is written by hand, and new figures may contradict it.
func TestReadmeClaimsWhatFailoverShows(t *testing.T) {
	appendix := published(readText(t, realPages().appendixPath()))
	for _, column := range doozerLanguages() {
		var slowest []float64
		for _, a := range append(failures(), failureAfterCommonStart()) {
			assert.Equal(t, "0", appendix.findRow(failoverSection, onsetTitle, a.failedCallsRow()).figures(column))
			assert.Equal(t, "0", appendix.findRow(failoverSection, onsetTitle, a.twiceRow()).figures(column))
			slowest = append(slowest, appendix.findRow(failoverSection, onsetTitle, a.slowestCallRow()).number(column))
		}
		slices.Sort(slowest)
		assert.T(t, slowest[len(slowest)/2] <= 1000, "a typical failure takes more than a second", column, slowest)
	}
	require.Contains(t, readText(t, realPages().readme),
		"[typically within a second](doc/bench.md#a-member-fails), and each write happens once.")
}

func TestShortSetting(t *testing.T) {
	const (
		release = "Doozer v1.2.0, etcd 3.7.3, 2 cores of AMD EPYC."
		build   = "Doozer v1.3.0 (commit cc5cdd099b3c), etcd 3.7.3, 2 cores of Intel(R) Xeon(R) Processor @ 2.00GHz."
	)
	assert.Equal(t, "Doozer v1.2.0, etcd 3.7.3, 2 cores.", shortSetting(release, release))
	assert.Equal(t, "Doozer v1.3.0 and v1.2.0, etcd 3.7.3, 2 cores.", shortSetting(build, release))
}

func TestCaptionNamesRelease(t *testing.T) {
	for version, want := range map[string]string{
		"v1.3.0":                        "v1.3.0",
		"v1.3.0-DEV+3890.gcc5cdd099b3c": "v1.3.0 (commit cc5cdd099b3c)",
		"v1.3.0-DEV+gcc5cdd099b3c":      "v1.3.0 (commit cc5cdd099b3c)",
		"v1.3.0+4.gcc5cdd099b3c":        "v1.3.0+4.gcc5cdd099b3c",
	} {
		assert.Equal(t, want, describeBuild(version))
	}
}

func TestFewRoundsAreNotPublished(t *testing.T) {
	_, err := (&bench{out: "../../doc/bench.md", rounds: 2}).selectSections()
	assert.T(t, err != nil && strings.Contains(err.Error(), "at least 3 rounds"), err)
}

func TestChartHasAllBars(t *testing.T) {
	appendix := published(readText(t, realPages().appendixPath()))
	for _, g := range chartGroups() {
		for _, b := range g.bars {
			_, found := appendix.findLead(g, b)
			assert.T(t, found, "the chart lacks", g.label, b.label)
		}
	}
}

// A release compares its code with a table's build, to decide whether to measure the table again.
func TestEachTableNamesItsBuild(t *testing.T) {
	b := realPages()
	appendix := published(readText(t, b.appendixPath()))
	for _, s := range b.plan() {
		if !strings.HasPrefix(appendix.setting(s.name), "Doozer v") {
			t.Errorf("the table %s names no build: run sudo make bench BENCHFLAGS='-only %[1]s'", s.name)
		}
	}
}
