package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/services"
)

// A registration has a file in one of two places. A service that is unhealthy has none in its
// directory, so programs that read the directory need not know about health.
const (
	listed   = iota // the service's directory: the value of the registration
	unlisted        // ctl.Unhealthy: why the service is unhealthy
	places
)

// wantedFile is the file that a registration should have. There should be none in the other place.
type wantedFile struct {
	place int
	value []byte
	note  []byte // with a health check: see services.CheckNote
}

// wantedFile returns the latest wish, and takes its token. A token that is left would make keepFile
// repeat the write with a view from before it.
func (r *Registration) wantedFile() wantedFile {
	r.mu.Lock()
	defer r.mu.Unlock()
	select {
	case <-r.wished:
	default:
	}

	switch {
	case r.check == nil:
		return wantedFile{listed, r.value, nil}
	case r.unhealthy != "":
		return wantedFile{unlisted, []byte(r.unhealthy), services.CheckNote(r.value)}
	}
	return wantedFile{listed, r.value, services.CheckNote(nil)}
}

// isPlain reports whether the registration follows and writes only the listed file.
func (r *Registration) isPlain() bool { return r.check == nil && !r.client.conns.cfg.NoReplace }

// watchedPaths returns the files that the registration follows.
func (r *Registration) watchedPaths() []string {
	if r.isPlain() {
		return r.paths[:unlisted]
	}
	return r.paths[:]
}

// repairFiles writes the wanted file, and deletes the other one, unless both are right. If another
// program owns one of them, it returns ErrReplaced. The views can be of different revisions: a
// write that relies on an old one fails, and the next view follows. If the node no longer has the
// revision of a view (ErrTooLate), no other node is asked: a new view follows anyway.
func (r *Registration) repairFiles(ctx context.Context, views *[places]*View, want wantedFile) error {
	var revs [places]int64
	right := bytes.Equal(r.sentNote, want.note)
	for at, path := range r.watchedPaths() {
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

// writeIfUnchanged is writeFile, but leaves newer files to the next call of repairFiles.
func (r *Registration) writeIfUnchanged(ctx context.Context, want wantedFile, revs [places]int64) error {
	err := r.writeFile(ctx, want, revs)
	if errors.Is(err, ErrRevMismatch) {
		return nil
	}
	return err
}

// mayReplace reports whether a file belongs to this registration: one of its sessions owns it, or
// no session does. Then it is a copy, for example from a backup.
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

// writeFile writes the wanted file with the current session, if the files are not newer than revs.
// Unless it is plain, it deletes the other file at the same revision. It notes the session's name
// first, because the session may own the file even if the outcome is unknown.
func (r *Registration) writeFile(ctx context.Context, want wantedFile, revs [places]int64) error {
	name := r.session.name
	if !slices.Contains(r.ownerNames, name) {
		r.ownerNames = append(r.ownerNames, name)
		r.ownerNames = r.ownerNames[max(0, len(r.ownerNames)-maxSent):]
	}

	path, other := r.paths[want.place], places-1-want.place
	if r.isPlain() {
		_, err := r.session.Set(ctx, path, revs[want.place], want.value)
		return err
	}
	if err := r.session.Err(); err != nil {
		return fmt.Errorf("set %s: %w", path, err)
	}

	format, _, err := r.client.Get(ctx, ctl.Format, Local())
	if err != nil && !errors.Is(err, ErrPermission) {
		return err
	}
	note := want.note
	if now, _ := ctl.FormatNumbers(string(format)); now == 0 {
		note = nil // the write would fail
	}

	r.sentNote = want.note
	_, err = r.client.Commit(ctx, new(Txn).
		Check(r.session.filePath(), Clobber).
		SetWithNote(path, revs[want.place], want.value, note).
		Set(ctl.Links+path, Clobber, []byte(name)).
		Del(r.paths[other], revs[other]))

	if step, ok := FailedStep(err); ok && step == 0 && errors.Is(err, ErrRevMismatch) {
		r.session.stop(ErrSessionLost)
		return fmt.Errorf("set %s: %w", path, r.session.Err())
	}
	return err
}
