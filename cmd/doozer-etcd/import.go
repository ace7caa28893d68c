package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"log/slog"
	"os"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/sys/wait"
)

// importVerb is the first argument that imports keys instead of serving them.
const importVerb = "import"

// passwordVariable has the password of the user in etcd, as for etcdctl.
const passwordVariable = "ETCDCTL_PASSWORD"

func (opt *options) importFlagSet() *flag.FlagSet {
	fs := newFlagSet("doozer-etcd " + importVerb)
	opt.addClusterFlags(fs)
	opt.addImportFlags(fs)
	return fs
}

// addImportFlags adds the flags that only an import has.
func (opt *options) addImportFlags(fs *flag.FlagSet) {
	fs.StringVar(&opt.etcd.endpoints, "endpoints", "", "etcd's comma-separated `URLs`")
	fs.StringVar(&opt.etcd.tls.TrustedCAFile, "cacert", "", "etcd's CA certificate, a PEM `file`")
	fs.StringVar(&opt.etcd.tls.CertFile, "cert", "", "the client certificate for etcd, a PEM `file`")
	fs.StringVar(&opt.etcd.tls.KeyFile, "key", "", "the key `file` of -cert")
	fs.StringVar(&opt.etcd.user, "user", "",
		"the `name` of an etcd user who can read all keys. The password is in "+passwordVariable)
	fs.StringVar(&opt.snapshot, "snapshot", "", "copy the `file` that \"etcdctl snapshot save\" wrote")
	fs.BoolVar(&opt.unhashed, "skip-hash-check", false,
		"accept a snapshot without a hash: the file \"db\" of a stopped member")
	fs.BoolVar(&opt.dryRun, "dry-run", false, "write nothing, and print what would change")
	fs.BoolVar(&opt.replace, "replace", false, "replace existing keys")
	fs.BoolVar(&opt.finish, "finish", false, "exit when both sides are equal, and allow writes")
}

// parseImport reads and checks the command line of an import.
func (opt *options) parseImport(args []string) error {
	if err := cmp.Or(parseOnlyFlags(opt.importFlagSet(), args), opt.etcd.check()); err != nil {
		return err
	}
	if (opt.etcd.endpoints == "") == (opt.snapshot == "") {
		return cli.UsageError("which keys? (either -endpoints or -snapshot)")
	}
	return opt.checkDir()
}

// importer copies the keys of a source to a cluster.
type importer struct {
	*keyStore
	opt    *options
	source importSource
	out    io.Writer
	log    *slog.Logger

	state    importState
	stateRev int64 // of its file
	inStep   bool  // the latest report said that the cluster has all changes
}

func importKeys(ctx context.Context, opt *options, out io.Writer, log *slog.Logger) error {
	if err := secrets.FromFiles(); err != nil {
		return err
	}

	source, err := opt.openSource(ctx)
	if err != nil {
		return err
	}

	defer source.Close()
	cfg := opt.clientConfig(log)
	cfg.Patient, cfg.GiveUp = false, cli.GiveUp
	c, err := cfg.Dial(ctx, opt.cluster)
	if err != nil {
		return err
	}

	defer c.Close()
	if opt.durable {
		c = c.Durable()
	}

	im := &importer{keyStore: &keyStore{client: c, dir: keyDir(opt.dir)}, opt: opt, source: source, out: out, log: log}
	if opt.dryRun {
		return im.printDifferences(ctx)
	}
	if err := im.prepare(ctx); err != nil {
		return err
	}
	return im.run(ctx)
}

func (opt *options) openSource(ctx context.Context) (importSource, error) {
	if opt.snapshot == "" {
		return dialEtcd(ctx, opt.etcd, os.Getenv(passwordVariable))
	}
	s, err := openSnapshot(opt.snapshot, opt.unhashed)
	if err != nil {
		return nil, fmt.Errorf("-snapshot %s: %w", opt.snapshot, err)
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
		case !isTemporary(err) && !isTemporaryInEtcd(err):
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
	code := status.Code(grpcError(err))
	if e := (rpctypes.EtcdError{}); errors.As(err, &e) {
		code = e.Code()
	}
	return code == codes.Unavailable || code == codes.OutOfRange || code == codes.DeadlineExceeded ||
		errors.Is(err, context.DeadlineExceeded)
}

// copyAndFollow returns nil when the import is finished.
func (im *importer) copyAndFollow(ctx context.Context) error {
	e, isRunning := im.source.(*runningEtcd)
	if im.opt.finish || !isRunning {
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

func importProgram() *cli.Program {
	return &cli.Program{
		Name:   "doozer-etcd " + importVerb,
		Brief:  "copy the keys of an etcd",
		Usage:  "-endpoints URLS|-snapshot FILE [flags]",
		About:  aboutImport,
		Topics: []cli.Topic{{Name: "flags", Title: "Flags", Items: cli.FlagItems(new(options).importFlagSet())}},
	}
}

// importTopic is the part of the program's manual page about the import.
func importTopic() cli.Topic {
	fs := newFlagSet("")
	new(options).addImportFlags(fs)
	text := aboutImport + "\nIts flags, besides those for the cluster:\n"
	return cli.Topic{Name: importVerb, Title: "Import", Text: text, Items: cli.FlagItems(fs)}
}

const aboutImport = `Copies all keys of an etcd, and follows its changes until interrupted:

    doozer-etcd import -endpoints http://10.0.0.5:2379 -a 10.0.0.1

Meanwhile doozer-etcd refuses writes. Once nothing writes to etcd, -finish
compares both sides and allows writes. A restarted import resumes. See
"doozer help doc/moving.md".
`
