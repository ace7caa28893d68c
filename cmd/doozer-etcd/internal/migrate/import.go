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
	Etcd     EtcdFlags // the source, unless there is a snapshot
	Snapshot string    // the path of its file
	Unhashed bool      // the snapshot needs no hash
	DryRun   bool      // only print what would change
	Replace  bool      // the directory may have keys from elsewhere
	Finish   bool      // end when both sides are equal, and allow writes
}

// importer copies the keys of a source to a cluster.
type importer struct {
	*keyspace.Store
	cfg    Config
	source Source
	out    io.Writer
	log    *slog.Logger

	state    ImportState
	stateRev int64 // of its file
	inStep   bool  // the latest report said that the cluster has all changes
}

// Import copies the keys of a source, and prints the result to out. Without Finish or DryRun, it
// follows a running etcd until ctx ends.
func Import(ctx context.Context, cfg Config, from Source, to *keyspace.Store, out io.Writer, log *slog.Logger) error {
	im := &importer{Store: to, cfg: cfg, source: from, out: out, log: log}
	if cfg.DryRun {
		return im.printDifferences(ctx)
	}
	if err := im.Prepare(ctx); err != nil {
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

// run copies all keys, and then follows the source or finishes. After a lost connection or a
// compaction it compares both sides again.
func (im *importer) run(ctx context.Context) error {
	if _, _, err := im.checkSource(ctx); err != nil { // before the import refuses the writes of clients
		return err
	}
	left, err := im.source.accounts(ctx)
	if err != nil {
		return err
	}
	if warning := left.warning(); warning != "" { // now, since doozer-etcd serves the keys during the import
		im.log.Warn(warning)
	}
	if err := im.claim(ctx); err != nil {
		return err
	}

	for err := im.copyAndFollow(ctx); err != nil; {
		switch {
		case ctx.Err() != nil && im.state.Copying:
			return fmt.Errorf("%w: not all keys are there. Start the import again to continue", cli.ErrInterrupted)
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

// isTemporaryInEtcd reports whether a new comparison can solve an error of an API: no server
// answers, or etcd has compacted the revision that the import needs.
func isTemporaryInEtcd(err error) bool {
	code := status.Code(keyspace.GRPCError(err))
	if e := (rpctypes.EtcdError{}); errors.As(err, &e) {
		code = e.Code()
	}
	return code == codes.Unavailable || code == codes.OutOfRange || code == codes.DeadlineExceeded ||
		errors.Is(err, context.DeadlineExceeded)
}

// copyAndFollow returns nil when the import is finished.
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

// printResult prints the result of an import, and then what it leaves behind.
func (im *importer) printResult(left accounts, result string) error {
	if warning := left.warning(); warning != "" {
		result += "\n" + warning
	}
	_, err := fmt.Fprintln(im.out, result)
	return err
}
