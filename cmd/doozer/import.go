package main

import (
	"context"
	"flag"
	"os"
	"strings"
)

func importVerb() verb {
	return verb{
		name: "import", args: "<dir|file.jsonl|-> <path>", min: 2, max: 2, tidies: true, formats: "json", durable: true,
		brief: "write a folder's files into the tree",
		help: `Writes the files of a folder below <path>, and prints how many. It also reads
JSON objects, one a line, from a file or from standard input (-), as export and
"doozer-backup export" print them. They have "path", which is taken as below
<path>, and "value" or "base64", and can have "ttl", a lifetime as in 10m. The
output of "consul kv export", "etcdctl get -w json" and ZooKeeper's
"zkSnapShotToolkit.sh -d" is read, too, and the nodes of a running ZooKeeper, as
zookeeper://10.0.0.5:2181 or zookeeper://10.0.0.5:2181/app. For keys that have
no equal, see https://github.com/ha/doozer/blob/main/doc/moving.md.

    $ doozer import conf.d /config
    3 files written, 0 there already, 0 skipped

- If any path, value or line is wrong, or a file exists with another value,
  nothing is written. Up to ten errors are printed.
- Files that exist with the same value are fine, so an interrupted import can be
  repeated. -f overwrites other values, and -n keeps them. Without -f no write
  of another client is overwritten, even if it comes during the import.
- Up to 128 files, of 1 MiB together, are written by one transaction: all or
  none. A larger import stops at the first error, and lists which files were
  written and which were not. The exit status is that of this error.
- Files of sessions that do not live in this cluster are left out.
- A symbolic link in the folder is an error, since it can lead out of the
  folder. The folder itself can be named by a link.
- Names consist of letters, digits and . - _ : @ % + and , without spaces.
`,
		setup: func(flags *flag.FlagSet) action {
			var p bulkWrite
			p.addFlags(flags)
			flags.StringVar(&p.dirValue, "dir-value", "", "if a directory has a value, write it to the file `name` in it")
			return func(ctx context.Context, s *session, args []string) error {
				if err := p.collectFiles(ctx, s, args[0], args[1]); err != nil {
					return err
				}
				if err := p.prepare(ctx, s); err != nil {
					return err
				}
				p.leftOut.print(s.errs)
				return p.writeFiles(ctx, s)
			}
		},
		complete: func(c *completing, args []string, word string) []string {
			if len(args) == 1 {
				return c.completePath(word)
			}
			c.files = len(args) == 0
			return nil
		},
	}
}

// collectFiles reads all files that will be written below dir.
func (p *bulkWrite) collectFiles(ctx context.Context, s *session, from, dir string) error {
	if err := checkPath(dir, true); err != nil {
		return err
	}
	p.dir = dir
	under := strings.TrimSuffix(dir, "/")
	var err error
	switch info, statErr := os.Stat(from); {
	case strings.HasPrefix(from, zooKeeperScheme):
		err = p.readZooKeeper(ctx, from, under)
	case from == "-":
		err = p.readLines(s.readStdin(ctx), "standard input", under)
	case statErr != nil:
		err = statErr
	case info.IsDir():
		err = p.readFolder(ctx, from, under)
	default:
		err = p.readLines(openFile(ctx, from), from, under)
	}
	if err == nil {
		err = p.placeDirValues()
	}
	return nothingWritten(err)
}
