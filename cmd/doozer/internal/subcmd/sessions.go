package subcmd

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// sessionsAtOnce is the number of sessions that ReadSessions reads in one round trip.
const sessionsAtOnce = 500

// ReadSessions returns the values of the files in ctl.Sessions that have one of some names. A name can be any
// text. The result omits the sessions that do not exist, or that the user may not read.
//
// It lists no directory, because a user with rules may not, and a cluster can have many other sessions.
func (inv *Invocation) ReadSessions(
	ctx context.Context, names []string, at ...client.ReadOption,
) (map[string][]byte, error) {
	var reads []client.Read
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		if path := ctl.Sessions + "/" + name; !strings.Contains(name, "/") && store.CheckPath(path) == nil {
			reads = append(reads, client.Read{Path: path})
		}
	}

	sessions := make(map[string][]byte, len(reads))
	for batch := range slices.Chunk(reads, sessionsAtOnce) {
		for _, r := range inv.Client.ReadAll(ctx, batch, at...) {
			if r.Err != nil && !errors.Is(r.Err, client.ErrPermission) && !errors.Is(r.Err, client.ErrIsDir) {
				return nil, r.Err
			}
			for _, f := range r.Files {
				sessions[strings.TrimPrefix(f.Path, ctl.Sessions+"/")] = f.Value
			}
		}
	}
	return sessions, nil
}
