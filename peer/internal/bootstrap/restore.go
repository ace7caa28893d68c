package bootstrap

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/lineage"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// Restore holds the files of a lost cluster, with which a new one begins. The fields are those of
// peer.Restore.
type Restore struct {
	Rev      int64
	FromID   string
	FromRev  int64
	FromTime time.Time
	Files    iter.Seq2[store.File, error]

	Unstarted bool
}

// CheckRestore returns an error if cfg.Restore is invalid. alpha is the size of the consensus window. It
// does not read the files.
func (cfg *Config) CheckRestore(alpha int64) error {
	r, top := cfg.Restore, store.MaxRev-2*alpha // a new cluster needs little more than alpha revisions
	switch {
	case r == nil:
		return nil
	case len(cfg.Attach) > 0:
		return errors.New("only a new cluster can be restored: a node that joins an existing cluster copies that cluster's tree")
	case r.Files == nil:
		return errors.New("no files are given to restore")
	case r.Rev < 1 || r.Rev > top:
		return fmt.Errorf("revision %d is not between 1 and %d", r.Rev, top)
	case r.FromRev < 0 || r.FromRev >= r.Rev:
		return fmt.Errorf("data that was saved up to revision %d cannot be restored at revision %d: use a higher one", r.FromRev, r.Rev)
	}
	return nil
}

// restoreCluster makes the tree of a new cluster with the files of cfg.Restore.
func (cfg *Config) restoreCluster(ctx context.Context, me *handshake.Identity, self founder) (*snapshot.State, error) {
	r := cfg.Restore
	st, source, count, err := r.buildTree(ctx, cfg.Limits)
	if err != nil {
		return nil, fmt.Errorf("restore: %w", err)
	}
	if err := cfg.awaitClock(ctx, r.Rev); err != nil {
		return nil, err
	}
	var settings ctl.SettingCounts
	st.View().Walk(store.MustCompileGlob(ctl.Dir+"/**"), func(path string, _ []byte, _ int64) bool {
		settings.Add(path)
		return true
	})
	cfg.Log.Info("restored", "files", count, "rev", r.Rev, "of", r.FromID, "at", fmt.Sprint(r.FromRev), "users", settings.Users,
		"groups", settings.Groups, "quotas", settings.Quotas, "lease", settings.HasLease)
	if settings.Users > 0 {
		cfg.Log.Warn(ctl.OldUsersWarning, "users", settings.Users)
	}
	id, root := handshake.NewID(), source.root()
	members := []founder{self}
	files := cfg.firstFiles(me, id, members)
	fork := ctl.Fork{From: ctl.NoCluster, Last: r.FromRev, To: id, Kind: ctl.ForkRestored}
	from := ctl.Source{Cluster: r.FromID, Rev: r.FromRev}
	if handshake.ValidID(r.FromID) { // not every cluster had an id
		fork.From = r.FromID
		origin := ctl.FormatOrigin(from)
		files = append(files, store.File{Path: ctl.Origin, Value: origin})
		if cfg.Recover != "" {
			files = append(files, store.File{Path: ctl.Restored, Value: origin})
		}
		if cfg.Recover != "" && !r.FromTime.IsZero() {
			saved := r.FromTime.UTC().AppendFormat(nil, time.RFC3339)
			files = append(files, store.File{Path: ctl.RestoredTime, Value: saved})
		}
	}
	if cfg.Recover != "" {
		files = append(files, store.File{Path: ctl.Line, Value: ctl.FormatLine([]ctl.Fork{fork})})
	}
	if r.Unstarted {
		files = append(files, store.File{Path: ctl.Digest, Value: digestOf(st.View(), root)})
	}

	// Keep the root (the id of the earliest ancestor), by which the nodes and journals of the lost
	// cluster recognize the restored one.
	begun := cfg.journalFiles(cmp.Or(root, id), id, r.Rev, members)
	if begun == nil && handshake.ValidID(root) {
		record := ctl.Founding{Root: root, Cluster: id, First: r.Rev + 1}
		begun = []store.File{{Path: ctl.Begun, Value: ctl.FormatBegun(record)}}
	}
	files = append(files, begun...)
	if handshake.ValidID(r.FromID) {
		kept := lineage.ParseHistory(source.get).Inheritance(from, source.oldest, r.Rev)
		files = append(files, store.File{Path: ctl.Inherited, Value: ctl.FormatInherited(kept)})
	}
	return beginCluster(st, me, files, me.Clock.FoundingTime(0))
}

// digestOf returns a hash of the restored files and of root, the id of the cluster's earliest ancestor.
// It leaves out the revisions, which depend on the time of the restore.
func digestOf(v store.View, root string) []byte {
	sum := sha256.New()
	fmt.Fprintln(sum, root)
	v.Walk(store.MustCompileGlob("/**"), func(path string, value []byte, _ int64) bool {
		fmt.Fprintln(sum, path, len(value))
		sum.Write(value)
		return true
	})
	return hex.AppendEncode(nil, sum.Sum(nil))
}

// buildTree builds a store from the files that a restoreFilter keeps, and counts them.
func (r *Restore) buildTree(
	ctx context.Context,
	limits store.Config,
) (st *store.Store, source *sourceLineage, count int, err error) {
	var failed error
	source = &sourceLineage{files: make(map[string]store.File), oldest: r.FromRev}
	st, err = store.Restore(limits, r.Rev, r.Rev, func(yield func(store.File) bool) {
		filter := restoreFilter{ended: make(map[string]bool), instances: make(map[string]bool)}
		for f, err := range r.Files {
			if failed = cmp.Or(err, ctx.Err()); failed != nil {
				return
			}
			source.note(f)
			if !filter.keep(&f) {
				continue
			}
			f.Rev = r.Rev
			if !yield(f) {
				return
			}
			count++
		}
	})
	return st, source, count, cmp.Or(failed, err)
}

// sourceLineage collects what the files of a restore say about the past of their cluster.
type sourceLineage struct {
	files  map[string]store.File // the files listed in lineage.HistoryFiles, by path
	oldest int64                 // the lowest revision of any file
}

func (s *sourceLineage) note(f store.File) {
	if f.Rev > 0 {
		s.oldest = min(s.oldest, f.Rev)
	}
	if slices.Contains(lineage.HistoryFiles, f.Path) {
		s.files[f.Path] = store.File{Value: slices.Clone(f.Value), Rev: f.Rev}
	}
}

func (s *sourceLineage) get(path string) ([]byte, int64) {
	return s.files[path].Value, s.files[path].Rev
}

// root returns the first cluster from which the source descends, if it has a founding record.
func (s *sourceLineage) root() string {
	record, _ := ctl.ParseBegun(s.files[ctl.Begun].Value)
	return record.Root
}

// restoreFilter selects the files of a restore, which it gets in the order of a walk.
type restoreFilter struct {
	ended map[string]bool // the sessions that have their marker in ctl.Ended
	// instances has the files below services.DefaultDir that belong to a session. They are left out at once.
	// If the members deleted them, as other files of ended sessions, callers could see them and then lose
	// them, although their servers run.
	instances    map[string]bool
	isInServices bool // a file below services.DefaultDir has passed, so a link can come after its file
}

// keep reports whether a restore keeps f: see ctl.IsRestored. A session's file is changed into a marker in
// ctl.Ended.
func (r *restoreFilter) keep(f *store.File) bool {
	file := ctl.Linked(f.Path)
	switch {
	case !services.IsInDefaultDir(file):
	case file == f.Path:
		r.isInServices = true
		return !r.instances[file]
	case !r.isInServices && ctl.SessionOfLink(string(f.Value)) != "":
		r.instances[file] = true
		return false
	}
	if ctl.IsRestored(f.Path) {
		return true
	}

	name, lived := strings.CutPrefix(f.Path, ctl.Sessions+"/")
	if !lived {
		name, lived = strings.CutPrefix(f.Path, ctl.Ended+"/")
	}
	if !lived || r.ended[name] || strings.Contains(name, "/") {
		return false
	}
	r.ended[name] = true
	f.Path, f.Value, f.Fields = ctl.Ended+"/"+name, nil, nil
	return true
}
