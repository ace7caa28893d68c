package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestFormatFigure(t *testing.T) {
	for v, want := range map[float64]string{
		0: "0", 0.12345: "0.123", 7: "7", 57.04: "57", 999.4: "999", 999.6: "1,000",
		86449: "86,400", 99960: "100,000", 1234567: "1,230,000",
	} {
		assert.Equal(t, want, formatFigure(v))
	}
}

func TestTable(t *testing.T) {
	b := &table{columns: []string{"three nodes", "Doozer", "etcd"}}
	for round := range 3 {
		b.add("writes", 1, float64(1000*round+1000))
		b.add("writes", 2, float64(100*round+100))
		b.add("longest pause", 1, float64(round))
	}
	want := "| three nodes | Doozer | etcd |\n|---|---:|---:|\n| writes | 2,000 | 200 |\n| longest pause | 2 | - |\n"
	assert.Equal(t, want, b.String())
	b.goals = []goal{{row: "writes", to: 2, least: 10}, {row: "longest pause", most: 1}, {row: "reads", most: 1}}
	assert.Equal(t, "goal met: writes, Doozer / etcd: at least 10, and it is 10 (10 to 10)\n"+
		"goal MISSED: longest pause, Doozer: at most 1, and it is 1 (0 to 2)\n", b.checkGoals())
	b.spread = true
	assert.T(t, strings.Contains(b.String(), "| 2,000 (1,000 to 3,000) |"), b)
}

// A goal is not met by a round without any answers.
func TestGoalWithoutAnswers(t *testing.T) {
	b := &table{columns: []string{"three nodes", "Doozer", "etcd"}, goals: []goal{{row: "writes", to: 2, least: 10}}}
	b.add("writes", 1, 0, 0)
	assert.T(t, strings.HasPrefix(b.checkGoals(), "goal MISSED"), b.checkGoals())
}

// A name selects its whole table, and a part only itself.
func TestSelection(t *testing.T) {
	for want, b := range map[string]*bench{
		"secure set,get,kill":        {only: only{"secure", "get"}},
		"secure get":                 {only: only{"get"}, peers: true},
		"secure kill; regions world": {only: only{"kill", "world"}},
		"memory ":                    {only: only{"memory", "regions"}, without: only{"regions"}},
		"":                           {only: only{"memory"}, peers: true},
	} {
		sections, err := b.selectSections()
		var got []string
		for _, s := range sections {
			got = append(got, s.name+" "+strings.Join(s.bench.only, ","))
		}
		assert.Equal(t, want, strings.Join(got, "; "))
		assert.Equal(t, want == "", err != nil, err)
	}
	_, err := (&bench{without: only{"set"}}).selectSections()
	assert.NotEqual(t, nil, err)
	_, err = (&bench{only: only{"secure", "durable"}}).selectSections()
	assert.T(t, err != nil && strings.Contains(err.Error(), "needs -against"), err)
}

// The pages have a place for each table, and only a complete table replaces the old one.
func TestPage(t *testing.T) {
	b := realPages()
	sections, err := b.selectSections()
	assert.Equal(t, nil, err)
	assert.Equal(t, len(b.plan()), len(sections))
	b.only = only{"set"}
	_, err = b.selectSections()
	assert.T(t, err != nil && strings.Contains(err.Error(), "-only secure"), err)
	assert.NotEqual(t, nil, b.only.Set("set,nothing"))

	b.out = filepath.Join(t.TempDir(), "page.md")
	assert.Equal(t, nil, os.Mkdir(filepath.Dir(b.appendixPath()), 0o700))
	assert.Equal(t, nil, os.WriteFile(b.appendixPath(), []byte("before\n<!-- a -->old<!-- end of a -->\nafter\n"), 0o600))
	b.stdout = new(strings.Builder)
	assert.Equal(t, nil, b.publishTable("a", &table{columns: []string{"of", "kB"}}))
	assert.NotEqual(t, nil, b.publishTable("b", &table{columns: []string{"of", "kB"}}))
	page, err := os.ReadFile(b.appendixPath())
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasPrefix(string(page), "before\n<!-- a -->\n\n| of | kB |\n"), string(page))
	assert.T(t, strings.HasSuffix(string(page), b.describeSetting()+"\n\n<!-- end of a -->\nafter\n"), string(page))
}
