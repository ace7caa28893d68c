package subcmd

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// ErrMayBeLost is the error of a verb with -durable whose cluster was replaced while it ran.
var ErrMayBeLost = fmt.Errorf("%w: another cluster answers now, so an outage may have lost changes "+
	"before they were on disk", client.ErrOutcomeUnknown)

// DiskWait implements -durable for a verb that one durable write does not cover, because it writes
// several times, or skips files that already have the right value.
//
// A durable NOP, an empty write, proves that the earlier changes of the answering cluster are on disk.
// But it also succeeds after an outage, in a recovered cluster that has lost the verb's changes. So a
// DiskWait begins before the verb reads or writes files, and requires the same cluster after the NOP.
type DiskWait struct {
	client  *client.Client // nil without -durable
	cluster []byte         // the value of ctl.ID at the beginning
}

// BeginDiskWait records the cluster's id, so that AwaitSaved can detect that the cluster was replaced.
// Without -durable it does nothing.
func (inv *Invocation) BeginDiskWait(ctx context.Context) (DiskWait, error) {
	if !inv.Durable {
		return DiskWait{}, nil
	}
	id, _, err := inv.Client.Get(ctx, ctl.ID, client.Local())
	return DiskWait{inv.Writer(), id}, err
}

// AwaitSaved returns when all that the verb has read or written since the beginning is on disk.
// Without -durable it returns at once.
func (w DiskWait) AwaitSaved(ctx context.Context) error {
	if w.client == nil {
		return nil
	}
	err := w.client.Nop(ctx)
	for i := 1; i < Attempts && mayPassSoon(err) && wait.Sleep(ctx, Pause); i++ {
		err = w.client.Nop(ctx)
	}
	if err != nil {
		return err
	}

	id, _, err := w.client.Get(ctx, ctl.ID, client.Local())
	if err == nil && !bytes.Equal(id, w.cluster) {
		return ErrMayBeLost
	}
	return err
}

// mayPassSoon reports whether the empty write (NOP) that waits for the disks is worth repeating after
// err. After ErrNotDurable it is not, because the node has already waited for them.
func mayPassSoon(err error) bool {
	return errors.Is(err, client.ErrReadonly) ||
		errors.Is(err, client.ErrOutcomeUnknown) && !errors.Is(err, client.ErrNotDurable)
}
