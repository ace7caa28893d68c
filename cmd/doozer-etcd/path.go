package main

import (
	"flag"
	"fmt"
	"io"

	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
	"github.com/ha/doozer/cmd/internal/cli"
)

// pathVerb is the subcommand that prints the Doozer path of an etcd key.
const pathVerb = "path"

func (opt *options) pathFlagSet() *flag.FlagSet {
	fs := newFlagSet("doozer-etcd " + pathVerb)
	opt.addDirFlag(fs)
	fs.BoolVar(&opt.prefix, "prefix", false, "print the glob for all keys with this prefix")
	return fs
}

// printPath runs the verb path. It prints the path of a key's file or, with -prefix, a glob for use in a
// user's rules.
func printPath(args []string, stdout io.Writer) error {
	opt := new(options)
	fs := opt.pathFlagSet()
	if err := parseFlags(fs, args); err != nil {
		return err
	}
	if fs.NArg() != 1 || fs.Arg(0) == "" && !opt.prefix {
		return cli.UsageError("which key? (doozer-etcd path /app/web)")
	}
	if err := opt.checkDir(); err != nil {
		return err
	}

	d, key := keyspace.Dir(opt.dir), fs.Arg(0)
	path := d.Path(key)
	if opt.prefix {
		path = d.Glob(keyspace.PrefixRange(key))
	}

	_, err := fmt.Fprintln(stdout, path)
	return err
}

const aboutPath = `Prints a key's path for "doozer get", or a prefix's glob for permissions:

    doozer user add web write "$(doozer-etcd path -prefix /app/web/)" -save web
`

// pathFlags returns the help entries for the named flags of the verb path.
func pathFlags(names ...string) []cli.Item {
	return cli.FlagItems(new(options).pathFlagSet(), names...)
}

func pathProgram() *cli.Program {
	return &cli.Program{
		Name:   "doozer-etcd " + pathVerb,
		Brief:  "print the file of a key",
		Usage:  "[flags] KEY",
		About:  aboutPath,
		Topics: []cli.Topic{{Name: "flags", Title: "Flags", Items: pathFlags("prefix", "dir")}},
	}
}
