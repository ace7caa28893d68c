package recovery_test

import (
	"slices"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/store"
)

func TestRoom(t *testing.T) {
	for name, c := range map[string]struct {
		groups, mode string
		rooms        map[string]int64
		want         int64
	}{
		"recovery is off":       {"", "", map[string]int64{"A": 10}, 0},
		"one journal":           {"A", ctl.DurableOn, map[string]int64{"A": 10}, 10},
		"one small disk":        {"A B C", ctl.DurableOn, map[string]int64{"A": 10, "B": 500, "C": 600}, 500},
		"two small disks":       {"A B C", ctl.DurableOff, map[string]int64{"A": 10, "B": 20, "C": 600}, 20},
		"half are small":        {"A B C D", ctl.DurableOn, map[string]int64{"A": 10, "B": 20, "C": 600, "D": 700}, 20},
		"each group counts":     {"A B C\nA D E", ctl.DurableOn, map[string]int64{"A": 10, "D": 30, "E": 90}, 30},
		"journals name no room": {"A B C", ctl.DurableOn, map[string]int64{"A": 10, "B": 0}, 0},
		"without the disks":     {"A", ctl.DurableOffNow + "\n", map[string]int64{"A": 10}, 0},
	} {
		files := []store.File{
			{Path: ctl.Journals, Value: []byte(c.groups), Rev: 1},
			{Path: ctl.Durable, Value: []byte(c.mode), Rev: 1},
		}
		for journal, room := range c.rooms {
			report := ctl.SavedReport{Rev: 1, Cluster: "ID", Format: store.Format, Room: room}.Bytes()
			files = append(files, store.File{Path: ctl.Saved + "/" + journal, Value: report, Rev: 1})
		}
		st, err := store.Restore(store.Config{}, 1, 1, slices.Values(files))
		assert.Equal(t, nil, err)
		assert.Equal(t, c.want, recovery.Room(st.View()), name)
	}
}
