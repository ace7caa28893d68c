package web

import (
	"encoding/json"
	"sync"
	"unsafe"

	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/store"
)

// encodedChanges has the JSON of the changes that watches have sent lately, so that a change is
// encoded once for all of them. It has two generations. When the newer one is full or old, the
// older one is dropped; a watch that is so far behind encodes its changes again. The zero value is
// empty, and any goroutine may use it.
type encodedChanges struct {
	mu           sync.Mutex
	newer, older map[changeKey]*encodedChange
	bytes        int // the total size of the entries in newer
}

const (
	generationBytes = 16 << 20 // the size at which the cache of encoded changes starts a new map, and drops its oldest
	entryBytes      = 200      // the size of an entry without its JSON
)

// changeKey identifies the JSON of a change. A revision can change one path several times, so the
// path is not enough. The store never modifies a value, so its address stands for it.
type changeKey struct {
	rev           int64
	path          string
	value, fields *byte
	size          int
	del           bool
	parsed        bool // the JSON has the fields of an instance
	more          bool // Event.More, which depends on the watch's glob and permissions
}

type encodedChange struct {
	once sync.Once
	json []byte
	err  error
}

// encode returns the JSON of a change, which must not be modified. With parsed, it has the fields of an
// instance.
func (e *encodedChanges) encode(ev *store.Event, parsed bool) ([]byte, error) {
	entry := e.entryOf(changeKey{
		ev.Seqn, ev.Path, unsafe.SliceData(ev.Value), unsafe.SliceData(ev.Fields), len(ev.Value), ev.Del, parsed, ev.More,
	})
	entry.once.Do(func() { // Encode without the mutex, so that a large value delays no other change.
		c := change{Path: ev.Path, Rev: ev.Seqn, More: ev.More, JSON: origin.ToJSON(ev.Fields)}
		if !ev.Del {
			c.wholeValue = newWholeValue(ev.Value)
			if parsed {
				c.Instance = services.FieldsOf(ev.Value, ev.Fields)
			}
		}
		entry.json, entry.err = json.Marshal(c)

		e.mu.Lock()
		defer e.mu.Unlock()
		if e.bytes += entryBytes + len(entry.json); e.bytes > generationBytes {
			e.ageLocked()
		}
	})
	return entry.json, entry.err
}

func (e *encodedChanges) entryOf(key changeKey) *encodedChange {
	e.mu.Lock()
	defer e.mu.Unlock()
	if entry := e.newer[key]; entry != nil {
		return entry
	}
	if entry := e.older[key]; entry != nil {
		return entry
	}
	if e.newer == nil {
		e.newer = make(map[changeKey]*encodedChange)
	}
	entry := new(encodedChange)
	e.newer[key] = entry
	return entry
}

// age drops the older of the cache's two generations, and begins a new one, so that a quiet node does
// not keep old changes.
func (e *encodedChanges) age() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.ageLocked()
}

func (e *encodedChanges) ageLocked() { e.newer, e.older, e.bytes = nil, e.newer, 0 }
