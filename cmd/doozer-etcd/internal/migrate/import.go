package migrate

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/sys/wait"
)

// Config has the settings of an import.
type Config struct {
	Etcd     EtcdFlags // the etcd to copy from, unless Snapshot is set
	Snapshot string    // the path of an etcd snapshot to copy from, or ""
	Unhashed bool      // accept a snapshot without a hash
	DryRun   bool      // only print what would change
	Replace  bool      // replace existing keys that did not come from this import
	Finish   bool      // exit once the cluster equals the source, and let clients write
	Public   bool      // copy the keys of a source with users even if IsOpen reports true

	// IsOpen reports whether a client without a secret may read the keys in the cluster.
	IsOpen func(context.Context) (bool, error)
}

// importer copies the keys of a source to a cluster.
type importer struct {
	*keyspace.Store
	cfg    Config
	source Source
	out    io.Writer
	log    *slog.Logger

	state    ImportState
	stateRev int64 // the revision of the file that stores state
	inStep   bool  // the last log line said that the import has caught up with etcd
}

// Import copies the keys of a source, and prints the result to out. Without Finish or DryRun, it
// follows a running etcd until ctx ends.
func Import(ctx context.Context, cfg Config, from Source, to *keyspace.Store, out io.Writer, log *slog.Logger) error {
	im := &importer{Store: to, cfg: cfg, source: from, out: out, log: log}
	if cfg.DryRun {
		return im.printDifferences(ctx)
	}
	if err := im.MarkDeletions(ctx); err != nil {
		return err
	}
	return im.run(ctx)
}

// OpenSource connects to the etcd, or opens the snapshot. The caller closes the source.
func (cfg Config) OpenSource(ctx context.Context) (Source, error) {
	if cfg.Snapshot == "" {
		return DialEtcd(ctx, cfg.Etcd, os.Getenv(PasswordVariable))
	}
	s, err := OpenSnapshot(cfg.Snapshot, cfg.Unhashed)
	if err != nil {
		return nil, fmt.Errorf("-snapshot %s: %w", cfg.Snapshot, err)
	}
	return s, nil
}

// run copies all keys, and then follows the source or finishes. After a lost connection or a compaction
// it compares the source and the cluster again.
func (im *importer) run(ctx context.Context) error {
	if _, _, err := im.checkSource(ctx); err != nil { // check first, since claim blocks clients' writes
		return err
	}
	left, err := im.source.accounts(ctx)
	if err != nil {
		return err
	}
	if err := im.checkProtection(ctx, left); err != nil {
		return err
	}
	if warning := left.warning(); warning != "" { // the users have to exist before the programs move
		im.log.Warn(warning)
	}
	if err := im.claim(ctx); err != nil {
		return err
	}

	for err := im.copyAndFollow(ctx); err != nil; {
		switch {
		case ctx.Err() != nil && im.state.Copying:
			return fmt.Errorf("%w: not all keys were copied. Start the import again to continue", cli.ErrInterrupted)
		case ctx.Err() != nil:
			im.log.Info("the import ends. Clients cannot write yet: see -finish", "revision", im.state.Revision)
			return nil
		case !keyspace.IsTemporary(err) && !isTemporaryInEtcd(err):
			return err
		}
		im.log.Warn("the import compares all keys again", "reason", err)
		wait.Sleep(ctx, retryPause)
		if err = im.claim(ctx); err == nil {
			err = im.copyAndFollow(ctx)
		}
	}
	return nil
}

// isTemporaryInEtcd reports whether the import can recover from err by comparing all keys again: no
// server answers, or etcd has compacted the revision that the import needs.
func isTemporaryInEtcd(err error) bool {
	code := status.Code(keyspace.GRPCError(err))
	if e := (rpctypes.EtcdError{}); errors.As(err, &e) {
		code = e.Code()
	}
	return code == codes.Unavailable || code == codes.OutOfRange || code == codes.DeadlineExceeded ||
		errors.Is(err, context.DeadlineExceeded)
}

// copyAndFollow copies all keys, and then follows etcd's changes. With -finish or a snapshot it finishes
// the import instead. It returns nil only if the import is finished.
func (im *importer) copyAndFollow(ctx context.Context) error {
	e, isRunning := im.source.(*RunningEtcd)
	if im.cfg.Finish || !isRunning {
		return im.finishImport(ctx)
	}
	if _, _, err := im.copyAll(ctx); err != nil {
		return err
	}
	return im.follow(ctx, e)
}

// printDifferences prints what an import would change.
func (im *importer) printDifferences(ctx context.Context) error {
	rev, s, err := im.checkSource(ctx)
	if err != nil {
		return err
	}

	var added, changed, deleted int
	for c, err := range im.changesTo(ctx, rev) {
		switch {
		case err != nil:
			return err
		case c.have == nil:
			added++
		case c.want == nil:
			deleted++
		default:
			changed++
		}
	}

	left, err := im.source.accounts(ctx)
	if err != nil {
		return err
	}
	return im.printResult(left, fmt.Sprintf("%s in the source, %d with a lease: %d to add, %d to change, %d to delete",
		cli.Plural(s.keys, "key", "keys"), s.leased, added, changed, deleted))
}

// printResult prints the result of an import, followed by a warning about etcd's users and roles, which
// are not imported.
func (im *importer) printResult(left accounts, result string) error {
	if warning := left.warning(); warning != "" {
		result += "\n" + warning
	}
	_, err := fmt.Fprintln(im.out, result)
	return err
}
