package client

import (
	"context"
	"errors"

	"github.com/ha/doozer/internal/ctl"
)

// CloseWithNote is [Registration.Close], and leaves a note, as in [Txn.SetWithNote], on the file below
// /ctl/link that ties the registration to its session. "doozer register" records in this way how its server
// has ended. The note is dropped if the registration no longer owns its file.
func (r *Registration) CloseWithNote(ctx context.Context, note []byte) error {
	r.stop()
	<-r.done
	if r.session == nil || errors.Is(r.session.Err(), ErrSessionLost) || ctx.Err() != nil {
		return r.Close(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, r.session.age().lease) // both steps together wait as long as Close
	defer cancel()
	var err error
	if note != nil {
		err = r.endSessionWithNote(ctx, note)
	}
	if err == nil || ctx.Err() == nil { // after a refusal, Close ends the session without the note
		return r.Close(ctx)
	}
	if r.ownsClient {
		r.client.Close()
	}
	return err
}

// endSessionWithNote ends the registration's session, and adds the note to its link in the same transaction.
// All users may read the changes of sessions, but only the readers of the instance may read its link. The
// cluster then deletes the file, so the history shows no command that "doozer undo" would revert.
func (r *Registration) endSessionWithNote(ctx context.Context, note []byte) error {
	txn := new(Txn)
	paths := []string{r.path}
	if r.unlistedPath != "" { // the file can have moved after the latest answer
		paths = append(paths, r.unlistedPath)
	}
	for _, path := range paths {
		owner, rev, err := r.client.Get(ctx, ctl.Links+path)
		if err != nil {
			return err
		}
		if string(owner) == r.session.name {
			txn.SetWithNote(ctl.Links+path, rev, owner, note)
		}
	}
	_, err := r.client.Commit(WithHolder(ctx, holderSelf), txn.Del(r.session.filePath(), Clobber))
	return err
}
