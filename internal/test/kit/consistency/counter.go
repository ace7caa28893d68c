package consistency

import (
	"context"
	"errors"
	"fmt"
	"strconv"

	"github.com/ha/doozer/client"
)

// Counters is the directory with the files of all Counters.
const Counters = "/chaos/counters/"

// Counter checks that writes happen exactly once. Each increment writes the counter's file, and a
// receipt that no other write touches. The store counts the writes of each file. So the receipt
// shows how often an increment has happened, whatever its client was told.
type Counter struct {
	Name       string
	increments []increment
}

// increment is what a client was told about one.
type increment struct {
	rev int64
	err error
}

func (c *Counter) file() string { return Counters + c.Name + "/count" }

func (c *Counter) receipt(n int) string { return Counters + c.Name + "/" + strconv.Itoa(n) }

// Increment makes one increment, by turns unconditionally and by a compare-and-set. A repeat of
// the former would write twice, and one of the latter would report a mismatch.
func (c *Counter) Increment(ctx context.Context, one *client.Client) (err error) {
	n, rev := len(c.increments), int64(client.Clobber)
	if n%2 == 1 {
		if _, rev, err = one.Get(ctx, c.file()); err != nil {
			return err
		}
	}
	rev, err = one.Commit(ctx, new(client.Txn).Set(c.file(), rev, nil).Set(c.receipt(n), client.Clobber, nil))
	c.increments = append(c.increments, increment{rev, err})
	return err
}

// ReadCounters returns the files of all Counters, by their paths.
func ReadCounters(ctx context.Context, one *client.Client) (map[string]client.File, error) {
	files := make(map[string]client.File)
	for f, err := range one.Walk(ctx, Counters+"**") {
		if err != nil {
			return nil, fmt.Errorf("reading the counters: %w", err)
		}
		files[f.Path] = f
	}
	return files, nil
}

// Check compares the increments with the result of a later ReadCounters. mayLose has the recoveries
// that were allowed to drop acknowledged writes.
func (c *Counter) Check(files map[string]client.File, mayLose []Rollback) (wrong Problems) {
	var happened int64
	for n, told := range c.increments {
		f, exists := files[c.receipt(n)]
		happened += f.Writes
		switch {
		case f.Writes > 1:
			wrong.Add("the write of %s has happened %d times", f.Path, f.Writes)
		case told.err == nil && f.Rev != told.rev && (exists || !IsLost(mayLose, told.rev)):
			wrong.Add("the write of %s was acknowledged at %d, and has the revision %d", c.receipt(n), told.rev, f.Rev)
		case told.err != nil && exists && !errors.Is(told.err, client.ErrOutcomeUnknown):
			wrong.Add("the write of %s has happened despite its error: %v", f.Path, told.err)
		}
	}
	if count := files[c.file()].Writes; count != happened {
		wrong.Add("%s has counted %d of %d increments", c.file(), count, happened)
	}
	return wrong
}
