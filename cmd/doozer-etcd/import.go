package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"io"
	"log/slog"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/migrate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
)

// importVerb is the subcommand that imports keys from etcd instead of serving them.
const importVerb = "import"

func (opt *options) importFlagSet() *flag.FlagSet {
	fs := newFlagSet("doozer-etcd " + importVerb)
	opt.addClusterFlags(fs)
	opt.addImportFlags(fs)
	return fs
}

// addImportFlags adds the flags that only an import has.
func (opt *options) addImportFlags(fs *flag.FlagSet) {
	fs.StringVar(&opt.migration.Etcd.Endpoints, "endpoints", "", "etcd's comma-separated `URLs`")
	fs.StringVar(&opt.migration.Etcd.TLS.TrustedCAFile, "cacert", "", "etcd's CA certificate, a PEM `file`")
	fs.StringVar(&opt.migration.Etcd.TLS.CertFile, "cert", "", "the client certificate for etcd, a PEM `file`")
	fs.StringVar(&opt.migration.Etcd.TLS.KeyFile, "key", "", "the key `file` of -cert")
	fs.StringVar(&opt.migration.Etcd.User, "user", "",
		"the `name` of an etcd user who can read all keys. The password is in "+migrate.PasswordVariable)
	fs.StringVar(&opt.migration.Snapshot, "snapshot", "", "copy the `file` that \"etcdctl snapshot save\" wrote")
	fs.BoolVar(&opt.migration.Unhashed, "skip-hash-check", false,
		"accept a snapshot without a hash: the file \"db\" of a stopped member")
	fs.BoolVar(&opt.migration.DryRun, "dry-run", false, "write nothing, and print what would change")
	fs.BoolVar(&opt.migration.Replace, "replace", false, "replace existing keys")
	fs.BoolVar(&opt.migration.Public, "public", false,
		"copy the keys of an etcd that needs a login although everyone can read them in this cluster")
	fs.BoolVar(&opt.migration.Finish, "finish", false, "exit when both sides are equal, and allow writes")
}

// parseImport reads and checks the command line of an import.
func (opt *options) parseImport(args []string) error {
	fs := opt.importFlagSet()
	if err := cmp.Or(parseOnlyFlags(fs, args), opt.migration.Etcd.Check()); err != nil {
		return err
	}
	if (opt.migration.Etcd.Endpoints == "") == (opt.migration.Snapshot == "") {
		return cli.UsageError("specify the source of the keys: either -endpoints or -snapshot")
	}
	return opt.checkDir()
}

func importKeys(ctx context.Context, opt *options, out io.Writer, log *slog.Logger) error {
	if err := secrets.FromFiles(); err != nil {
		return err
	}
	if err := opt.chooseCluster(); err != nil {
		return err
	}

	source, err := opt.migration.OpenSource(ctx)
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
	if err := checkNode(ctx, c); err != nil {
		return err
	}
	if opt.durable {
		c = c.Durable()
	}

	opt.migration.IsOpen = func(ctx context.Context) (bool, error) { return opt.isOpenToAll(ctx, c.Addr()) }
	return migrate.Import(ctx, opt.migration, source, &keyspace.Store{Client: c, Dir: keyspace.Dir(opt.dir)}, out, log)
}

// isOpenToAll reports whether a client without a secret may read the keys at the node with an address.
func (opt *options) isOpenToAll(ctx context.Context, addr string) (bool, error) {
	stranger := client.Config{TLS: opt.clusterTLS(), GiveUp: cli.GiveUp}
	c, err := stranger.Dial(ctx, addr)
	if err == nil {
		defer c.Close()
		_, _, err = c.Stat(ctx, opt.dir)
	}
	if errors.Is(err, client.ErrPermission) {
		return false, nil
	}
	return err == nil, err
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
