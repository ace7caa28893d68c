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
func (r *Registration) watchesBoth() bool { return r.check != nil || r.client.cfg.NoReplace }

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
		owner, err := r.readOwner(ctx, path, views[at].readOption(), Local())
		if err != nil {
			return err
		}
		// A file without a session is a copy, for example from a backup, or another program's own file.
		if owner == "" && at == listed && !bytes.Equal(f.Value, r.wantedValue()) {
			return ErrReplaced
		}
		right = right && at == want.place && owner == r.session.name && bytes.Equal(f.Value, want.value)
	}

	if isListed := right && want.place == listed; isListed != r.isListed {
		r.isListed = isListed
		r.client.cfg.Log.Debug(clientlog.Listing, "path", r.paths[listed], "listed", isListed)
	}
	if right {
		return nil
	}
	if r.isPlain() && revs[listed] == Missing {
		// The file may be missing because a successor has registered, and has not been healthy yet.
		if _, err := r.readOwner(ctx, r.paths[unlisted]); err != nil {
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

// readOwner returns the link of one of the registration's files: a session, a TTL, or "". The error is
// ErrReplaced if the link is that of a successor.
//
// A recovery or a restore can bring back the file of a predecessor, which must not end the registration. Its
// link is older than the registration's last write, or, after a restore, names a session that has ended.
func (r *Registration) readOwner(ctx context.Context, path string, opts ...ReadOption) (string, error) {
	link, rev, err := r.client.Get(ctx, ctl.Links+path, opts...)
	owner := string(link)
	if err != nil || owner == "" || slices.Contains(r.ownerNames, owner) || rev < r.writtenRev {
		return owner, err
	}
	if session := ctl.SessionOfLink(owner); session != "" {
		if _, rev, err := r.client.Get(ctx, ctl.Sessions+"/"+session, opts...); err != nil || rev == Missing {
			return owner, err
		}
	}
	return owner, ErrReplaced
}

func (r *Registration) wantedValue() []byte {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.value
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
		rev, err := r.session.Set(ctx, r.paths[listed], revs[listed], want.value)
		if err == nil {
			r.writtenRev = rev
		}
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
		r.client.cfg.mistakes.warn(clientlog.Unusable, "path", r.paths[listed], "why", err)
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
	rev, err := r.client.Commit(ctx, txn)
	if err == nil {
		r.writtenRev = rev
	}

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
