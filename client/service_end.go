package client

import (
	"context"
	"errors"
)

// CloseWithNote is [Registration.Close], and gives the end of the registration's session a note, as in
// [Txn.DelWithNote]. "doozer register" records in this way how its server has ended. The note is dropped
// if the session is lost, or the cluster cannot store notes.
func (r *Registration) CloseWithNote(ctx context.Context, note []byte) error {
	r.stop()
	<-r.done
	if r.session == nil || errors.Is(r.session.Err(), ErrSessionLost) || ctx.Err() != nil {
		return r.Close(ctx)
	}

	ctx, cancel := context.WithTimeout(ctx, r.session.age().lease) // both steps together wait as long as Close
	defer cancel()
	note, err := r.usableNote(ctx, note)
	if note != nil {
		_, err = r.client.Commit(ctx, new(Txn).DelWithNote(r.session.filePath(), Clobber, note))
	}
	if err == nil || ctx.Err() == nil { // after a refusal, Close ends the session without the note
		return r.Close(ctx)
	}
	if r.ownsClient {
		r.client.Close()
	}
	return err
}
