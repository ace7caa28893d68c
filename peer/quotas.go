package peer

import (
	"context"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/store"
)

// warnBadQuotas logs each new quota that is not in force, or whose text the store parses as another size
// than its author would expect, until ctx ends. A stored tree can have such a quota.
func (n *node) warnBadQuotas(ctx context.Context) {
	const files = ctl.Quotas + "/**"
	g := store.MustCompileGlob(files)
	log, st := n.cfg.Log, n.st
	checked := int64(0) // quotas up to this revision were checked
	wait.Loop(ctx, log, st, files, func() time.Duration {
		v, count := st.View(), 0
		v.Walk(g, func(path string, text []byte, rev int64) bool {
			n, err := store.ParseSize(text)
			if _, misread := quantity.ParseSize(string(text)); err == nil && misread != nil && rev > checked {
				log.Warn("a quota counts as another size", "file", path, "bytes", n, "err", misread)
			}
			if count++; count > store.MaxQuotas {
				err = fmt.Errorf("only the first %d quotas apply: delete some", store.MaxQuotas)
			}
			if err != nil && rev > checked {
				log.Warn("a quota is not in force", "file", path, "err", err)
			}
			return count <= store.MaxQuotas
		})
		checked = v.Applied()
		return 0
	})
}
