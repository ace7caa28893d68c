package writer

import (
	"log/slog"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/journal"
)

// doc/backup.md sizes a disk by 150 bytes for each change, beyond its path and value. Changes that
// are synced one by one take the most room.
func TestChangeTakesDocumentedRoom(t *testing.T) {
	const path, overhead, changes, first = "/config/app.json", 150, 50, 1 << 45
	dir, value := t.TempDir(), make([]byte, 1000)
	j, err := journal.Open(dir, journal.Config{Log: slog.New(slog.DiscardHandler)})
	assert.Equal(t, nil, err)
	assert.Equal(t, nil, j.Begin("c", "i", first))
	from := origin.Origin{Time: time.Now(), Author: "deploy@10.0.0.1"}
	for n := int64(1); n <= changes; n++ {
		c := &journal.Change{Path: path, Value: value, Fields: from.AppendFields(nil), Created: first, Writes: n}
		assert.Equal(t, nil, j.Append(&journal.Record{Rev: first + n, Changes: []*journal.Change{c}}))
		assert.Equal(t, nil, j.Commit())
	}
	assert.Equal(t, nil, j.Close())

	a, err := journal.Read(dir)
	assert.Equal(t, nil, err)
	got := int(a.Bytes())/changes - len(path) - len(value)
	assert.T(t, got > 0 && got <= overhead, got)
}
