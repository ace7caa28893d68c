package web

import (
	"context"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/sight"
	"github.com/ha/doozer/store"
)

// watchSpec is a watch as a client asks for it, alone or as part of a shared stream.
type watchSpec struct {
	glob  store.Glob
	after watchPosition
	seen  int64 // the latest change that the client has; no watch continues if a recovery dropped it

	endsWithRights bool
}

// parseUntil reports whether text, the value of the header or JSON key name, asks that a watch ends when
// the user's permissions change.
func parseUntil(name, text string) (endsWithRights bool, err error) {
	if text != "" && text != "rights-change" {
		return false, badRequest("%s is %.40q, and can only be rights-change", name, text)
	}
	return text != "", nil
}

// openWatch begins a watch. It waits some seconds for a position that this node has not reached.
// Unless it fails, the caller has to call release.
func (s *Server) openWatch(ctx context.Context, who *rights.Login, spec watchSpec) (
	changes *sight.Changes, release func(), err error,
) {
	if !who.User().MaySearch(spec.glob) {
		return nil, nil, rights.ErrDenied
	}
	if err := s.checkReached(ctx, max(spec.after.rev, spec.after.rules)); err != nil {
		return nil, nil, err
	}
	if err := api.CheckSeen(s.cfg.Store.View(), spec.seen); err != nil {
		return nil, nil, err
	}

	first := spec.after.rev + 1
	watch, err := api.Watch(s.cfg.Store, spec.glob, first)
	if err != nil {
		return nil, nil, err
	}
	changes = sight.NewChanges(watch, spec.glob, who)
	changes.SkipReceived(first, spec.after.part, s.userAt(who, spec.after))
	if spec.endsWithRights {
		if err := changes.EndWithRights(s.cfg.Store, first); err != nil {
			watch.Close()
			return nil, nil, err
		}
	}
	return changes, watch.Close, nil
}

// userAt returns the permissions that the user had when a watch reached position p, or the current
// permissions if the history lacks those. They are needed to resume, because p.part counts only the
// changes that the user could see.
func (s *Server) userAt(who *rights.Login, p watchPosition) *rights.User {
	if p.rules > 0 {
		v, err := s.cfg.Store.At(max(p.rules, p.rev+1))
		if u := rights.UserIn(v, who.Name()); err == nil && u.LatestRev() == p.rules {
			return u
		}
	}
	return who.User()
}
