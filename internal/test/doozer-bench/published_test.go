package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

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

func TestSummaries(t *testing.T) {
	dir := t.TempDir()
	b := &bench{out: dir + "/bench.md", readme: dir + "/README.md", version: "v9.8.7", rounds: 3, stdout: t.Output()}
	assert.Equal(t, nil, os.WriteFile(b.readme, []byte("<!-- figures -->old<!-- end of figures -->"), 0o600))
	page := "<!-- secure --><!-- end of secure --><!-- etcdapi --><!-- end of etcdapi -->"
	assert.Equal(t, nil, os.WriteFile(b.out, []byte(page), 0o600))
	publish := func(name string, writes, micros float64) (readme, chart string) {
		figures := &table{columns: []string{"three nodes", "Doozer", "etcd"}}
		figures.add(someWritesRow, 1, writes, 1000)
		figures.add(loneWriteMicrosRow, 1, micros, 100)
		assert.Equal(t, nil, b.publishTable(name, figures))
		assert.Equal(t, nil, b.publishSummaries())
		return readText(t, b.readme), readText(t, filepath.Join(dir, chartFile))
	}

	publish(headlineTable, 12_000, 50)
	readme, chart := publish(etcdAPITable, 1500, 200)
	require.Contains(t, readme, someWritesRow+" | 12,000 | 1,000 | 12× | 1.5× |\n")
	require.Contains(t, readme, loneWriteMicrosRow+" | 50 | 100 | 2.0× | 0.5× |\n")
	require.Contains(t, readme, "Doozer v9.8.7, etcd 3.")
	assert.Equal(t, 3, strings.Count(chart, `class="doozer"`))
	require.Contains(t, chart, `class="etcd" x="374.0"`)

	b.rounds = 1
	readme, _ = publish(etcdAPITable, 1500, 200)
	require.Contains(t, readme, "| 12× | - |\n")
}

func TestSummariesAgreeWithPage(t *testing.T) {
	page, readme := published(readText(t, "../../../doc/bench.md")), published(readText(t, "../../../README.md"))
	const repair = "run make bench BENCHFLAGS=-redraw"
	assert.Equal(t, page.headline(), readme.between(headlineMarker)+"\n", repair)
	assert.Equal(t, page.chart(), readText(t, "../../../doc/"+chartFile), repair)
}

func TestFewRoundsAreNotPublished(t *testing.T) {
	_, err := (&bench{out: "../../../doc/bench.md", rounds: 2}).selectSections()
	assert.T(t, err != nil && strings.Contains(err.Error(), "at least 3 rounds"), err)
}
