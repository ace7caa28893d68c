package client

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/clientlog"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/services"
)

// A registration has a file in one of two places. An unhealthy instance has no file in the service's
// directory, so programs that read the directory need not know about health.
const (
	listed   = iota // in the service's directory; holds the registered value
	unlisted        // below ctl.Unhealthy; says why the service is unhealthy, or that it is drained
	places
)

// wantedFile is the one file that a registration should have now: either in the service's directory, or
// below ctl.Unhealthy.
type wantedFile struct {
	place int
	value []byte
	note  []byte // from services.CheckNote; nil unless health-checked or drained
}

// wantedFile returns the file that the registration should have now, and clears the signal in r.wished.
// A leftover signal would make keepFile repeat the write with an outdated view.
func (r *Registration) wantedFile() wantedFile {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.wished:
	default:
	}

	switch {
	case r.mark.isSet:
		return wantedFile{unlisted, services.DrainedText(r.unhealthy), services.CheckNote(r.value)}
	case r.check == nil:
		return wantedFile{listed, r.value, nil}
	case r.unhealthy != "":
		return wantedFile{unlisted, []byte(r.unhealthy), services.CheckNote(r.value)}
	}
	return wantedFile{listed, r.value, services.CheckNote(nil)}
}

// watchesBoth reports whether the registration watches both its file in the service's directory and its
// file below ctl.Unhealthy.
func (r *Registration) watchesBoth() bool { return r.check != nil || r.client.conns.cfg.NoReplace }

// watches reports whether the registration watches its file in place, which is listed (the service's
// directory) or unlisted (below ctl.Unhealthy). Unless it watches both, it watches the unlisted file
// while it is drained, and otherwise the listed one. So a drain needs no extra watch.
func (r *Registration) watches(place int) bool {
	return r.watchesBoth() || r.mark.isSet == (place == unlisted)
}

// isPlain reports whether the registration watches and writes only its file in the service's directory,
// and not the one below ctl.Unhealthy.
func (r *Registration) isPlain() bool { return !r.watchesBoth() && !r.mark.wasSet }

// writtenPaths returns the files that the registration may have written.
func (r *Registration) writtenPaths() []string {
	if r.isPlain() {
		return r.paths[:unlisted]
	}
	return r.paths[:]
}

// repairFiles makes sure that the registration has only the wanted one of its two files: the one in the
// service's directory, or the one below ctl.Unhealthy. If another program owns one of them, it returns
// ErrReplaced. The views can be of different revisions: a write that relies on an old one fails, and the
// next view follows. If the node no longer has the revision of a view (ErrTooLate), no other node is
// asked: a new view follows anyway.
func (r *Registration) repairFiles(ctx context.Context, views *[places]*View, want wantedFile) error {
	var revs [places]int64
	right := bytes.Equal(r.sentNote, want.note)
	for at, path := range r.writtenPaths() {
		f, exists := views[at].Get(path)
		revs[at] = f.Rev
		if !exists {
			right = right && at != want.place
			continue
		}
		owner, _, err := r.client.Get(ctx, ctl.Links+path, views[at].readOption(), Local())
		if err != nil {
			return err
		}
		if !r.mayReplace(at, f.Value, string(owner)) {
			return ErrReplaced
		}
		right = right && at == want.place && string(owner) == r.session.name && bytes.Equal(f.Value, want.value)
	}

	if isListed := right && want.place == listed; isListed != r.isListed {
		r.isListed = isListed
		r.client.conns.cfg.Log.Debug(clientlog.Listing, "path", r.paths[listed], "listed", isListed)
	}
	if right {
		return nil
	}
	if r.isPlain() && revs[listed] == Missing {
		if err := r.checkSuccessor(ctx); err != nil {
			return err
		}
	}

	return r.writeIfUnchanged(ctx, want, revs)
}

// writeIfUnchanged is like writeFile, but ignores ErrRevMismatch if the changed file is watched. The
// watch then causes another call of repairFiles.
func (r *Registration) writeIfUnchanged(ctx context.Context, want wantedFile, revs [places]int64) error {
	err := r.writeFile(ctx, want, revs)
	if errors.Is(err, ErrRevMismatch) && (r.isPlain() || r.watchesBoth()) {
		return nil
	}
	return err
}

// mayReplace reports whether the registration may overwrite an existing file. It may if one of its own
// sessions owns the file. A file without a session is a copy, for example from a backup. That may be
// replaced if it is below ctl.Unhealthy, or already has the registration's value.
func (r *Registration) mayReplace(place int, value []byte, owner string) bool {
	if owner == "" {
		return place == unlisted || bytes.Equal(value, r.wantedValue())
	}
	return slices.Contains(r.ownerNames, owner)
}

func (r *Registration) wantedValue() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value
}

// checkSuccessor returns ErrReplaced if the file was deleted because another program has registered
// under the same id, and has not been healthy yet.
func (r *Registration) checkSuccessor(ctx context.Context) error {
	owner, _, err := r.client.Get(ctx, ctl.Links+r.paths[unlisted])
	if err == nil && len(owner) > 0 && !slices.Contains(r.ownerNames, string(owner)) {
		return ErrReplaced
	}
	return err
}

// writeFile writes the wanted file with the current session, if the files are not newer than revs, and
// the drain mark still matches r.mark. It notes the session's name first, because the session may own
// the file even if the outcome is unknown.
func (r *Registration) writeFile(ctx context.Context, want wantedFile, revs [places]int64) error {
	r.warnIfUnusable()
	r.mayBeListed = r.mayBeListed || want.place == listed
	name := r.session.name
	if !slices.Contains(r.ownerNames, name) {
		r.ownerNames = append(r.ownerNames, name)
		r.ownerNames = r.ownerNames[max(0, len(r.ownerNames)-maxSent):]
	}

	if !r.mark.isHidden {
		if err := r.commitFile(ctx, want, revs, true); !hidesMark(err) {
			return err
		}
	}
	if r.isPlain() {
		_, err := r.session.Set(ctx, r.paths[listed], revs[listed], want.value)
		return err
	}
	return r.commitFile(ctx, want, revs, false)
}

// warnIfUnusable logs a warning if DNS, templates or Prometheus would leave out the registered value. It
// does not log the same warning twice in a row.
func (r *Registration) warnIfUnusable() {
	err := services.CheckRegistered(r.paths[listed], r.wantedValue())
	if err == nil {
		r.unusable = ""
	} else if err.Error() != r.unusable {
		r.unusable = err.Error()
		r.client.conns.cfg.mistakes.warn(clientlog.Unusable, "path", r.paths[listed], "why", err)
	}
}

// commitFile writes the wanted one of the registration's two files (in the service's directory, or below
// ctl.Unhealthy), and deletes the other one in the same transaction. If the registration uses only the
// first file (isPlain), only its first write deletes the other, which a previous owner of the id may
// have left.
func (r *Registration) commitFile(ctx context.Context, want wantedFile, revs [places]int64, checksMark bool) error {
	const sessionStep, markStep = 0, 1
	path, other := r.paths[want.place], places-1-want.place
	if err := r.session.Err(); err != nil {
		return fmt.Errorf("set %s: %w", path, err)
	}

	txn := new(Txn).Check(r.session.filePath(), Clobber)
	if checksMark {
		txn.Check(r.markPath(), r.mark.requiredRev())
	}
	txn.SetWithNote(path, revs[want.place], want.value, want.note).Set(ctl.Links+path, Clobber, []byte(r.session.name))
	if !r.isPlain() || revs[other] == Clobber {
		txn.Del(r.paths[other], revs[other])
	}
	_, err := r.client.Commit(ctx, txn)

	switch step, isRefused := FailedStep(err); {
	case !isRefused:
		r.sentNote = want.note
	case !errors.Is(err, ErrRevMismatch):
	case step == sessionStep:
		r.session.stop(ErrSessionLost)
		return fmt.Errorf("set %s: %w", path, r.session.Err())
	case step == markStep && checksMark:
		_, err = r.readMark(ctx)
		return cmp.Or(err, errMarkChanged)
	}
	return err
}
