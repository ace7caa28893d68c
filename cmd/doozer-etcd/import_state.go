package main

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/client"
)

// importState is the content of a file next to the keys, which exists while an import is in
// progress. Each transaction of the import checks that the file has not changed. So a second import
// ends the first one, and a delayed write of an earlier import never applies.
//
// Each key in the cluster is as the source had it at Revision or, while Copying is set, at Target.
// See checkOrigin.
type importState struct {
	Source   string `json:"source"`
	Revision int64  `json:"revision"`         // of the source: the cluster has all changes up to it
	Copying  bool   `json:"copying"`          // the cluster may have some changes after the revision, too
	Target   int64  `json:"target,omitempty"` // the revision that is copied; 0: none yet
	Importer string `json:"importer"`         // a random name
}

// revisions returns those revisions of the source from which the keys in the cluster are.
func (s importState) revisions() (revs []int64) {
	if s.Copying && s.Target > 0 {
		revs = append(revs, s.Target)
	}
	if s.Revision > 0 {
		revs = append(revs, s.Revision)
	}
	return revs
}

// Upper bounds of what the file adds to a transaction.
const (
	maxStateBytes = 1024
	maxStateNames = 256
)

// importName is the name of the file. It stands for no key.
const importName = "+import"

func (d keyDir) importState() string { return string(d) + "/" + importName }

const useReplace = "To replace them by those of the source, use -replace"

var (
	errNotEmpty  = errors.New("there are keys already. " + useReplace)
	errOther     = errors.New("the keys that are there come from another etcd. " + useReplace)
	errForgotten = errors.New(
		"the keys that are there may come from another etcd: the source has compacted the revision that would tell. " +
			useReplace,
	)
	errTakenOver = errors.New("another import has taken over")
)

// readState returns the state of the import in progress, and the revision of its file, or
// client.Missing.
func (im *importer) readState(ctx context.Context) (s importState, rev int64, err error) {
	text, rev, err := im.client.Get(ctx, im.dir.importState())
	if err == nil && rev != client.Missing {
		if err = json.Unmarshal(text, &s); err != nil {
			err = fmt.Errorf("%s: %w", im.dir.importState(), err)
		}
	}
	return s, rev, err
}

// claim makes this program the only import into the directory. It refuses a directory with keys
// that are not from an import of the same source, unless they may be replaced. After an error it
// claims the directory again, and returns errTakenOver if another import has done that since.
func (im *importer) claim(ctx context.Context) error {
	own := im.state.Importer
	checked := "" // the importer that wrote the keys. It may still run, and change the state each moment
	for {
		old, rev, err := im.readState(ctx)
		switch {
		case err != nil:
			return err
		case own != "" && old.Importer != own:
			return errTakenOver
		case own == "" && (old.Source != im.source.identity() || im.opt.replace):
			old = importState{Source: im.source.identity(), Copying: true}
		}

		if checked == "" || checked != old.Importer {
			err := im.checkOrigin(ctx, old, rev)
			if own != "" && errors.Is(err, errForgotten) { // within one import, the cluster ID has to do
				err = nil
			}
			if err != nil {
				if _, now, readErr := im.readState(ctx); readErr == nil && now != rev {
					continue // the check has seen keys of another state
				}
				return fmt.Errorf("%s: %w", im.dir, err)
			}
			checked = old.Importer
		}

		im.stateRev = rev
		old.Importer = rand.Text() // also so that no delayed write applies
		// With errTakenOver, the import that still runs has just written the state.
		if err := im.commit(ctx, old); !errors.Is(err, errTakenOver) {
			return err
		}
	}
}

// checkOrigin returns an error if the cluster has keys that are not from the source. The ID of an
// etcd does not tell that: it is a hash of the members' addresses, so etcds that were started with
// the same settings have the same ID. stateRev is the revision of the state's file. Errors:
// errNotEmpty, errOther, errForgotten.
func (im *importer) checkOrigin(ctx context.Context, s importState, stateRev int64) error {
	revs := s.revisions()
	if len(revs) == 0 {
		n, err := im.countKeys(ctx)
		if err == nil && n > 0 && !im.opt.replace {
			err = errNotEmpty
		}
		return err
	}

	now, err := im.source.revision(ctx)
	if err == nil {
		err = s.reachedBy(now)
	}
	if err != nil || im.opt.replace {
		return err
	}

	present := im.latest(ctx)
	if stateRev > 0 && !s.Copying { // otherwise it has written keys since
		if present, err = present.past(stateRev); err != nil {
			return err
		}
	}

	left := present.all()
	for _, rev := range revs {
		left = missingIn(im.source.keys(ctx, rev), left)
	}

	for kv, err := range left {
		if errors.Is(err, rpctypes.ErrCompacted) {
			return errForgotten
		}
		if err != nil {
			return err
		}
		return fmt.Errorf("the source did not have the key %.200q with its value: %w", kv.Key, errOther)
	}
	return nil
}

// reachedBy returns errOther if the latest revision of the source is before one from which there
// are keys.
func (s importState) reachedBy(now int64) error {
	if copied := max(s.Revision, s.Target); now < copied {
		return fmt.Errorf("the source is at revision %d, and there are keys from revision %d: %w",
			now, copied, errOther)
	}
	return nil
}

// commit writes the next state, and some changes of keys, in one transaction. If its outcome is
// unknown, it finds out.
func (im *importer) commit(ctx context.Context, next importState, changes ...keyChange) error {
	text, err := json.Marshal(next)
	if err != nil {
		return err
	}

	path := im.dir.importState()
	t := new(client.Txn).Check(path, im.stateRev).Set(path, im.stateRev, text)
	im.dir.addChanges(t, changes)
	rev, err := im.client.Commit(ctx, t)
	if errors.Is(err, client.ErrOutcomeUnknown) {
		rev, err = im.client.SettleCommit(ctx, t, path)
	}
	if errors.Is(err, client.ErrRevMismatch) {
		return errTakenOver
	}
	if err == nil {
		im.state, im.stateRev = next, rev
	}
	return err
}
