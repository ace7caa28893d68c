package conn

import (
	"hash/maphash"

	"github.com/ha/doozer/proto"
)

// WatchCursor is the position of a watch: a revision, and the paths of that revision's changes that have
// arrived. Counting those changes would not be enough: in a range of the past, a change of the user's
// permissions between two requests makes the second one show other changes of the same revision.
type WatchCursor struct {
	Glob string
	// Below says that Glob is a path that stands for itself and all files below it. Otherwise a path without
	// wildcards stands for one file, and From must be set.
	Below     bool
	Instances bool   // ask for Reply.Instance; this implies Below
	NoMove    bool   // do not try other nodes if this one no longer has the revision
	Unlisted  bool   // the watch serves only the library, so WATCHERS leaves it out
	ForOthers bool   // add Previous and progress events: see Client.WatchPrevious
	Progress  bool   // add progress events, which have no Path, but not Previous
	From      int64  // the next revision to request; 0: the first answer tells it
	Shown     int64  // the latest revision that the caller has seen
	Until     *int64 // the last revision to return; nil: the watch has no end

	// Reporter is set if the watch feeds a program's mirror. Read is then the read whose changes it follows: see
	// Stage.Read. Neither changes after the stream has begun.
	Reporter *Reporter
	Read     int

	// seen has the hashes of the paths received so far in the revision w.from, while more changes of that
	// revision may follow.
	seen     []uint64
	repeated map[uint64]bool // the hashes of the paths that arrived before the latest request, to skip repeats
	seed     maphash.Seed
}

// NeedsNewNode reports whether a WATCH, which is all that a node of release 1.11.0 has, would be wrong.
func (w *WatchCursor) NeedsNewNode() bool { return w.Below || w.Instances }

// FillRequest implements Cursor.
func (w *WatchCursor) FillRequest(q *Request) {
	if w.From == 0 || w.NeedsNewNode() {
		q.SetVerb(proto.Request_FOLLOW)
	} else {
		q.SetVerb(proto.Request_WATCH)
	}
	q.SetPath(w.Glob)
	q.SetRev(w.From)
	q.Msg.Until, q.shown = w.Until, w.Shown
	if w.ForOthers {
		q.Msg.Previous = &isTrue
	}
	if w.Instances {
		q.Msg.Instances = &isTrue
	}
	if w.Unlisted {
		q.Msg.Unlisted = &isTrue
	}
	if w.Reporter != nil {
		q.Msg.Mirror = &w.Reporter.id
	}
	if w.Until == nil && q.Verb == proto.Request_WATCH {
		q.Msg.SameRights = &isTrue // only nodes of release 1.11.0 need to be asked for that
	}
	w.repeated = nil
	if len(w.seen) > 0 {
		w.repeated = make(map[uint64]bool, len(w.seen))
		for _, hash := range w.seen {
			w.repeated[hash] = true
		}
	}
}

// NoteReply implements Cursor.
func (w *WatchCursor) NoteReply(r *Reply) bool {
	if w.From == 0 { // the first answer to a FOLLOW
		w.From = r.Rev + 1
	}
	if r.Rev < w.From {
		return false
	}
	if r.Rev != w.From {
		w.seen, w.repeated = w.seen[:0], nil
	}
	w.Shown = r.Rev

	repeated := len(w.repeated) > 0 && w.repeated[w.hashOf(r.Path)] // an earlier request has delivered this change
	if !r.Has(proto.Response_MORE) {
		w.From, w.seen, w.repeated = r.Rev+1, w.seen[:0], nil
		return !repeated
	}

	w.From = r.Rev
	if !repeated {
		w.seen = append(w.seen, w.hashOf(r.Path))
	}
	return !repeated
}

// hashOf returns the hash of a path. A revision changes each path once.
func (w *WatchCursor) hashOf(path string) uint64 {
	if w.seed == (maphash.Seed{}) {
		w.seed = maphash.MakeSeed()
	}
	return maphash.String(w.seed, path)
}

// skipTo notes that all changes up to revision rev have arrived. It reports whether the cursor has
// advanced.
func (w *WatchCursor) skipTo(rev int64) (isNews bool) {
	if len(w.seen) != 0 || w.Until != nil || w.From <= 0 || rev < w.From {
		return false
	}
	w.From = rev + 1
	return true
}

// MayMove implements Cursor. The histories of nodes differ in length, so another node may go back
// further.
func (w *WatchCursor) MayMove() bool { return w.From > 0 && !w.NoMove }

// IsCostlyToResume implements Cursor.
func (w *WatchCursor) IsCostlyToResume() bool { return false }
