package bulk

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/foreign"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// ImportVerb is "doozer import".
var ImportVerb = subcmd.Verb{
	Name: "import", Args: "<dir|file.jsonl|-> <path>", Min: 2, Max: 2,
	CleansUpOnSignal: true, Formats: "json", Durable: true, TakesLocks: true, AwaitsFleet: true,
	Force: "overwrite existing files",
	Brief: "load a local directory, or JSON",
	Help: `Writes the files of a source below <path>. The source is one of:

- a local directory
- a file, or - for standard input, with one JSON object per line, as export
  prints: "path", "value" or "base64", and optionally "ttl", as in 10m
- the output of "consul kv export", "etcdctl get -w json" or
  "zkSnapShotToolkit.sh -d": see "doozer help doc/moving.md"
- a running ZooKeeper, as in zookeeper://10.0.0.5:2181/app

    $ doozer import conf.d /config
    3 files written, 0 there already, 0 skipped

- Nothing is written if the input is invalid, or if a file exists with another
  value. -n keeps such a file. -f gives it the value and the TTL of the source.
- -f or -n is also needed if the stored file has a TTL or a session that the
  source lacks, because the imported value would end with it.
- A .json, .yaml or .yml file that parses is not replaced by a text that does
  not, or that repeats a key, without -force-invalid. -strict-all refuses such a
  text in new files too.
- Up to 512 files and 2 MiB are one transaction. A larger import stops at the
  first error, and can be repeated. The printed "doozer undo" covers all runs.
- Skipped: .git, .hg, .svn, .bzr and .jj; locks and elections; and files whose
  session does not exist.
- -exclude leaves files out on both sides, as in "doozer cp". The exclusions
  that an export has recorded also apply.
- A symbolic link is copied as its target, which must be inside the directory or
  tracked by the same git repository, and must not be excluded. So a link cannot
  publish a local secret.
- Names consist of letters, digits and . - _ : @ % + and , without spaces.
  -escape percent-encodes other characters, and %, as in a URL: "a b" becomes
  a%20b. An empty name becomes %. -exclude matches the escaped names.
- -strip app imports only the keys below app, and without that directory: the
  key app/port becomes <path>/port. It is not for a local directory.

To keep <path> in sync with a source such as a git checkout, add -delete,
-unchanged-since or both. import then lists the changes, with values only on a
terminal, and prints the revision for the next -unchanged-since. See
"doozer help doc/guide-configuration.md".

    $ doozer import -delete -strict-all -unchanged-since 17 conf.d /config
    24

- -delete refuses /, and spares session files and files that you cannot see.
- A failed checkout or export must not delete files. So -delete needs
  -force-empty for an empty source or subdirectory (a .gitkeep confirms the
  latter), and -trust-lines to delete the files that JSON lines lack.
- -unchanged-since creates no file if no node keeps that revision, because the
  file may have been deleted since.
- After an undo, -unchanged-since refuses the same source, but accepts a
  corrected one.
- A concurrent change stays, and the import fails.
- Exit status 5: a file has another value, or may have changed since that
  revision. 65: the source may be incomplete, or has an invalid text.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var im importer
		flags.BoolVar(&im.skip, "n", false, "keep existing files")
		flags.StringVar(&im.dirValue, "dir-value", "",
			"if a directory has a value, write it to a file with this `name`")
		flags.Func("strip", "import only the keys below this `directory`, and remove it from their paths", im.setStrip)
		flags.BoolVar(&im.names.Escape, "escape", false, "percent-encode the characters that a name cannot have")
		im.texts.AddFlags(flags)
		flags.BoolVar(&im.forceInvalid, "force-invalid", false, "let broken JSON or YAML replace a valid text")
		im.addPushFlags(flags)
		im.exclude.addFlag(flags)
		return im.importFiles
	},
	Complete: subcmd.ByPosition(subcmd.LocalFile, subcmd.BarePath),
}

// importer collects the files of an import, in any of its formats.
type importer struct {
	bulkWrite
	under    string // the target directory, without a trailing slash
	dirValue string // -dir-value: the name of the file that receives a directory's own value
	caveat   string // a warning that the source may be incomplete
	texts    subcmd.TextCheck
	names    foreign.Names // -strip and -escape

	forceInvalid bool              // -force-invalid; -f cannot stand for it, because a script has that in every import
	forceEmpty   bool              // -force-empty: -delete accepts an empty source or subdirectory
	trustLines   bool              // -trust-lines: -delete accepts JSON lines as the source
	hasNoEnd     bool              // the source's format has no end marker that would reveal truncation
	hasEmptyPart bool              // the source has an answer of etcd without keys
	emptyFolders map[string]string // the empty local subdirectories, by their paths in the tree
}

// setStrip parses -strip. Consul writes a directory as "app/", and Doozer as "/app".
func (im *importer) setStrip(dir string) error {
	im.names.Strip = strings.TrimSuffix("/"+strings.TrimPrefix(dir, "/"), "/")
	if im.names.Strip == "" { // "$APP/" is the root if the variable is unset
		return errors.New("the value has to be a directory of the source, such as app")
	}
	return nil
}

func (im *importer) importFiles(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	from := args[0]
	dir, err := subcmd.DirToChange(args[1], (inv.Force || im.isPush()) && !im.isDryRun)
	if err := cmp.Or(err, validate.Path(dir, true)); err != nil {
		return err
	}
	im.Invocation, im.dir, im.under = inv, dir, strings.TrimSuffix(dir, "/")
	if err := cmp.Or(im.checkPushFlags(), im.exclude.bindPaths(dir, dir)); err != nil {
		return err
	}
	im.names.IsExcluded = func(path string) bool { return im.exclude.excludes(im.under + path) }

	info, err := os.Stat(from)
	switch {
	case strings.HasPrefix(from, foreign.ZooKeeperScheme):
		err = im.readZooKeeper(ctx, from)
	case from == "-":
		err = im.readDump(inv.ReadStdin(ctx), standardInput)
	case err != nil:
	case info.IsDir() && im.names.Strip != "":
		err = subcmd.UsageError("-strip is not for a local directory: name its subdirectory as the source")
	case info.IsDir():
		err = im.readFolder(ctx, from)
	default:
		err = im.readDump(subcmd.OpenFile(ctx, from), from)
	}
	if err == nil {
		err = im.placeDirValues()
	}
	if err == nil {
		err = im.checkTexts(ctx)
	}
	if err != nil {
		return nothingWritten(err)
	}

	im.mark = undo.NewMark(undo.Import, dir, im.checksum())
	if im.isPush() {
		err = im.pushSource(ctx)
	} else {
		err = im.writeFiles(ctx)
	}
	if err != nil {
		return err
	}
	im.exclude.reportUnmatched(inv)
	if im.caveat != "" {
		im.Report("%s", im.caveat)
	}
	return nil
}

// checksum identifies the source by its content, since its name may be that of a pipe. It ignores
// session files and the order of the files.
func (im *importer) checksum() (sum uint32) {
	for _, f := range im.files {
		if !hasSession(f) {
			sum += crc32.Update(crc32.ChecksumIEEE([]byte(f.Path+"\x00")), crc32.IEEETable, f.Value)
		}
	}
	return sum
}

func (im *importer) checkTexts(ctx context.Context) error {
	texts := make([]subcmd.Text, len(im.files))
	for i, f := range im.files {
		texts[i] = subcmd.Text{Path: f.Path, Value: f.Value}
	}
	if !im.forceInvalid && !im.skip {
		im.texts.ForceFlag = "-force-invalid"
	}
	return im.texts.Check(ctx, im.Invocation, texts...)
}

const standardInput = "standard input"

// readDump adds the files of a dump, and closes it.
func (im *importer) readDump(in io.ReadCloser, name string) error {
	defer in.Close()
	contents, err := foreign.Read(in, name, im.names)
	if err != nil {
		return err
	}
	if !contents.HasText { // the export of an empty tree; checkComplete keeps it from deleting files
		contents.Caveat = name + " is empty"
	}
	if err := im.exclude.addRecorded(im.Invocation, contents.Exclusions, im.dir, im.names); err != nil {
		return err
	}
	return im.takeContents(contents)
}

// progressEvery is the time between two messages while a ZooKeeper is read.
const progressEvery = 5 * time.Second

// readZooKeeper adds the nodes of a running ZooKeeper.
func (im *importer) readZooKeeper(ctx context.Context, address string) error {
	shown := time.Now()
	contents, err := foreign.ReadZooKeeper(ctx, address, im.names, func(nodes int) {
		if time.Since(shown) >= progressEvery {
			im.Report("%d nodes read so far", nodes)
			shown = time.Now()
		}
	})
	if errors.Is(err, context.Canceled) {
		return cli.ErrInterrupted
	}
	if err != nil {
		return err
	}
	return im.takeContents(contents)
}

// takeContents moves the files of a source to the importer. It releases each original at once, so that a
// large import is not in memory twice.
func (im *importer) takeContents(c *foreign.Contents) error {
	if err := im.checkStripped(c); err != nil {
		return err
	}
	left := c.LeftOut
	im.leftOut = leftOut{session: left.OfSessions, flags: left.Flags, outside: left.Outside, beyondLimit: left.BeyondLimit}
	im.caveat, im.hasNoEnd, im.hasEmptyPart = c.Caveat, c.HasNoEnd, c.HasEmptyPart
	im.files = slices.Grow(im.files, len(c.Files))
	for i, f := range c.Files {
		if path := im.under + f.Path; !im.exclude.excludes(path) {
			isStripped := f.Path == "" && im.names.Strip != "" // as a file, it would replace the whole target
			im.addFile(path, f.From, f.Value, f.Session, f.Lifetime).isDir = f.IsDir || isStripped
		}
		c.Files[i] = nil
	}
	return nil
}

// checkStripped refuses a source that has keys, but none below the directory of -strip, which is then
// probably misspelled or names a key.
func (im *importer) checkStripped(c *foreign.Contents) error {
	if im.names.Strip == "" || im.forceEmpty || c.LeftOut.OfSessions > 0 {
		return nil
	}
	keys := c.LeftOut.Outside
	for _, f := range c.Files {
		if f.Path != "" {
			return nil
		}
		if !f.IsDir {
			keys++
		}
	}
	if keys == 0 {
		return nil
	}
	return validate.Errorf("the source has %s, but none below %s, the directory of -strip (-force-empty accepts that)",
		cli.Plural(keys, "key", "keys"), cli.PrintableText(im.names.Strip))
}

// placeDirValues finds the files that are directories, too. Other stores allow that, Doozer does
// not. If the user has chosen a name with -dir-value, such a value becomes a file of that name in
// the directory. Otherwise it is an error. Directories without a value are dropped, because they
// exist as soon as there is a file in them.
func (im *importer) placeDirValues() error {
	hasFiles, marked := make(map[string]bool), make(map[string]bool)
	for _, f := range im.files {
		marked[f.Path] = marked[f.Path] || f.isDir
		if f.isDir && len(f.Value) == 0 {
			continue
		}
		for d := range dirsAbove(f.Path) {
			if hasFiles[d] {
				break // its parent directories are already recorded
			}
			hasFiles[d] = true
		}
	}

	var wrong validate.Problems
	var kept []*plannedFile
	for _, f := range im.files {
		switch {
		case f.isDir && len(f.Value) == 0:
			if !hasFiles[f.Path] {
				im.leftOut.emptyDirs++
			}
			continue
		case !hasFiles[f.Path] && !marked[f.Path]:
		case im.dirValue == "":
			wrong.Add(fmt.Errorf("%s: %s has a value, but is a directory, too (-dir-value NAME writes the value to a file in it): %w",
				f.from, subcmd.DirPrefix(f.Path), client.ErrNotDir))
		default:
			if f.Path = subcmd.DirPrefix(f.Path) + im.dirValue; im.exclude.excludes(f.Path) {
				continue
			}
		}
		kept = append(kept, f)
	}
	im.files = kept
	return wrong.Err()
}
