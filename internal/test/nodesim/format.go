package nodesim

import (
	"context"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/store"
)

// setFormat returns a function for withJournal that makes a journal look as if its cluster had begun with
// an old format. The cluster must not have written ctl.Format since the snapshots.
func setFormat(text string) func(journal.Disk, *journal.Archive) error {
	return func(d journal.Disk, a *journal.Archive) error {
		return rewriteSnapshots(d, a, func(t *journal.Tree, yield func(store.File, error) bool) {
			for f, err := range allFiles(t) {
				if f.Path == ctl.Format {
					f.Value = []byte(text)
				}
				if !yield(f, err) {
					return
				}
			}
		})
	}
}

// expectFormat checks that the node on a host has the highest format. It waits only until that node
// answers, because no node may serve a lower format.
func (w *world) expectFormat(h *host) error {
	var text []byte
	err := w.eventually(func() error {
		return w.ask(h, func(ctx context.Context, c *client.Client) (err error) {
			text, _, err = c.Get(ctx, ctl.Format)
			return err
		})
	})
	if err == nil && string(text) != ctl.FormatText(store.Format, store.Format) {
		return fmt.Errorf("the format is %q", text)
	}
	return err
}
