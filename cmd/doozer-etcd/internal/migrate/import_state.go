package migrate

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/client"
)

// ImportState is the content of a file next to the keys, which exists while an import is in
// progress. Each transaction of the import checks that the file has not changed. So a second import
// ends the first one, and a delayed write of an earlier import never applies.
//
// Each key in the cluster is as the source had it at Revision or, while Copying is set, at Target.
// See checkOrigin.
type ImportState struct {
	Source   string `json:"source"`
	Revision int64  `json:"revision"`         // the source's revision up to which all changes are copied
	Copying  bool   `json:"copying"`          // a copy to a later revision is incomplete
	Target   int64  `json:"target,omitempty"` // the source's revision that is being copied, or 0
	Importer string `json:"importer"`         // a random ID of the process that owns the import
}

// revisions returns the revisions of the source at which the cluster's keys were copied.
func (s ImportState) revisions() (revs []int64) {
	if s.Copying && s.Target > 0 {
		revs = append(revs, s.Target)
	}
	if s.Revision > 0 {
		revs = append(revs, s.Revision)
	}
	return revs
}

// These are upper bounds on the bytes and path components that writing the ImportState adds to a
// transaction.
const (
	maxStateBytes = 1024
	maxStateNames = 256
)

const useReplace = "To replace them with the source's keys, use -replace"

// These errors say why an import refuses to write to its directory.
var (
	ErrNotEmpty  = errors.New("the directory already has keys. " + useReplace)
	ErrOther     = errors.New("the existing keys come from another etcd. " + useReplace)
	ErrForgotten = errors.New(
		"the existing keys may come from another etcd: the source has compacted the revision needed to check that. " +
			useReplace,
	)
	ErrTakenOver = errors.New("another import has taken over")
)

// readState returns the state of the import in progress, and the revision of its file, or
// client.Missing.
func (im *importer) readState(ctx context.Context) (s ImportState, rev int64, err error) {
	text, rev, err := im.Client.Get(ctx, im.Dir.ImportState())
	if err == nil && rev != client.Missing {
		if err = json.Unmarshal(text, &s); err != nil {
			err = fmt.Errorf("%s: %w", im.Dir.ImportState(), err)
		}
	}
	return s, rev, err
}

// claim makes this process the only importer of the directory. Without -replace, it refuses a directory
// whose keys were not imported from the same source. The import calls claim again after an error; it
// then returns ErrTakenOver if another import has claimed the directory meanwhile.
func (im *importer) claim(ctx context.Context) error {
	own := im.state.Importer
	// checked is the ID of the previous importer once its keys have passed checkOrigin. That importer may
	// still be running, and can change the state at any time.
	checked := ""
	for {
		old, rev, err := im.readState(ctx)
		switch {
		case err != nil:
			return err
		case own != "" && old.Importer != own:
			return ErrTakenOver
		case own == "" && (old.Source != im.source.identity() || im.cfg.Replace):
			old = ImportState{Source: im.source.identity(), Copying: true}
		}

		if checked == "" || checked != old.Importer {
			err := im.checkOrigin(ctx, old, rev)
			// ErrForgotten means that etcd has compacted the revision needed to prove that the existing
			// keys came from it. When this process resumes its own import, etcd's unchanged cluster ID is
			// proof enough.
			if own != "" && errors.Is(err, ErrForgotten) {
				err = nil
			}
			if err != nil {
				if _, now, readErr := im.readState(ctx); readErr == nil && now != rev {
					continue // the import's state changed during the check; check again
				}
				return fmt.Errorf("%s: %w", im.Dir, err)
			}
			checked = old.Importer
		}

		im.stateRev = rev
		old.Importer = rand.Text() // a new ID also fences off delayed writes of earlier attempts
		// ErrTakenOver here means that the previous importer is still running and has just written the
		// state, so try again.
		if err := im.commit(ctx, old); !errors.Is(err, ErrTakenOver) {
			return err
		}
	}
}

// checkOrigin returns an error if the cluster has keys that are not from the source, unless -replace is
// set. The ID of an etcd does not prove the keys' origin: it is a hash of the members' addresses, so
// etcds that were started with the same settings have the same ID. stateRev is the revision of the
// state's file. Errors: ErrNotEmpty, ErrOther, ErrForgotten.
func (im *importer) checkOrigin(ctx context.Context, s ImportState, stateRev int64) error {
	revs := s.revisions()
	if len(revs) == 0 {
		n, err := im.countKeys(ctx)
		if err == nil && n > 0 && !im.cfg.Replace {
			err = ErrNotEmpty
		}
		return err
	}

	now, err := im.source.revision(ctx)
	if err == nil {
		err = s.reachedBy(now)
	}
	if err != nil || im.cfg.Replace {
		return err
	}

	present := im.Latest(ctx)
	// Check the keys as they were when the ImportState was last written, since it describes that moment.
	// During a copy the importer writes keys without updating the state, so the latest keys are checked
	// instead.
	if stateRev > 0 && !s.Copying {
		if present, err = present.Past(stateRev); err != nil {
			return err
		}
	}

	left := present.All()
	for _, rev := range revs {
		left = missingIn(im.source.keys(ctx, rev), left)
	}

	for kv, err := range left {
		if errors.Is(err, rpctypes.ErrCompacted) {
			return ErrForgotten
		}
		if err != nil {
			return err
		}
		return fmt.Errorf("the source did not have the key %.200q with the same value: %w", kv.Key, ErrOther)
	}
	return nil
}

// reachedBy returns ErrOther if now, the source's latest revision, is lower than a revision that was
// already copied. The source must then be a different etcd.
func (s ImportState) reachedBy(now int64) error {
	if copied := max(s.Revision, s.Target); now < copied {
		return fmt.Errorf("the source is at revision %d, but keys were imported from revision %d: %w",
			now, copied, ErrOther)
	}
	return nil
}

// commit writes the import state next, together with changes, in one transaction. After an ambiguous
// result it determines whether the transaction was applied.
func (im *importer) commit(ctx context.Context, next ImportState, changes ...keyChange) error {
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}

	path := im.Dir.ImportState()
	t := new(client.Txn).Set(path, im.stateRev, text)
	addChanges(im.Dir, t, changes)
	rev, err := im.Client.Commit(ctx, t)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		rev, err = im.Client.SettleCommit(ctx, t, path)
	}
	if errors.Is(err, client.ErrRevMismatch) {
		return ErrTakenOver
	}
	if err == nil {
		im.state, im.stateRev = next, rev
	}
	return err
}
