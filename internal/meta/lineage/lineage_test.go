package lineage

import (
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
)

// parse returns the cluster B, whose files have the revision 900.
func parse(files map[string]string) Cluster {
	files[ctl.ID] = "B"
	return Parse(func(path string) ([]byte, int64) {
		if value, ok := files[path]; ok {
			return []byte(value), 900
		}
		return nil, 0
	})
}

func TestFoundingRecord(t *testing.T) {
	for begun, want := range map[string]Cluster{
		"":                         {Root: "B", Serves: true},
		"unreadable":               {Root: "B", Serves: true},
		"B B 1":                    {Root: "B", Serves: true},
		"B B 1 serving granting  ": {Root: "B", Serves: true},
		"A A 1":                    {Root: "A"},
		"A A 1 serving granting":   {Root: "A"},
		"A other 1 serving":        {Root: "A"},
		"A B 1":                    {Root: "A"},
		"A B 1 serving":            {Root: "A", Serves: true},
		"A B 1 serving granting":   {Root: "A", Serves: true},
	} {
		want.ID, want.Began = "B", 900
		assert.Equal(t, want, parse(map[string]string{ctl.Begun: begun}), begun)
	}
}

// Only a recovered cluster without its founding record counts as the one that it continues.
func TestPlace(t *testing.T) {
	for _, c := range []struct {
		begun, lost string
		want        Place
	}{
		{"ROOT A 100 serving", "500 890", Place{"A", 500, []string{"ROOT"}}},
		{"ROOT B 890", "500 890", Place{"B", 950, []string{"ROOT"}}},
		{"ROOT A 100", "", Place{"B", 950, []string{"ROOT"}}},
	} {
		files := map[string]string{ctl.Begun: c.begun, ctl.Origin: "A 500"}
		if c.lost != "" {
			files[ctl.Lost] = c.lost
		}
		assert.Equal(t, c.want, parse(files).Place(950), c)
	}
}

func TestContinues(t *testing.T) {
	b := parse(map[string]string{ctl.Begun: "ROOT B 890 serving", ctl.Origin: "A 500"})
	for _, c := range []struct {
		what  string
		place Place
		want  bool
	}{
		{"the cluster before", Place{ID: "A", Rev: 400}, true},
		{"the root", Place{ID: "ROOT", Rev: 10}, true},
		{"a cluster in between", Place{ID: "X", Rev: 100, Earlier: []string{"ROOT"}}, true},
		{"itself", Place{ID: "B", Rev: 890, Earlier: []string{"ROOT"}}, false},
		{"a later cluster", Place{ID: "C", Rev: 2000, Earlier: []string{"ROOT", "B"}}, false},
		{"a cluster that has reached its revisions", Place{ID: "A", Rev: 900}, false},
		{"a foreign cluster", Place{ID: "X", Rev: 100, Earlier: []string{"Y"}}, false},
		{"a cluster without an id", Place{Rev: 100}, false},
	} {
		assert.Equalf(t, c.want, b.Continues(c.place), "whether B continues %s", c.what)
	}
}

// A restored cluster names its origin as a recovered one does, but its files have other revisions.
func TestRecovered(t *testing.T) {
	files := map[string]string{ctl.Begun: "A B 890", ctl.Origin: "A 500"}
	assert.T(t, !parse(files).Recovered, "want a restored cluster not to count as recovered")

	files[ctl.Lost] = "500 890"
	c := parse(files)
	assert.Equal(t, []any{true, "A", int64(500)}, []any{c.Recovered, c.From, c.FromRev})
}
