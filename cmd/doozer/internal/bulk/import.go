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
	CleansUpOnSignal: true, Formats: "json", Durable: true, TakesLocks: true,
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
  value and neither -f nor -n is given. An interrupted import can be repeated.
- Without -f, not even a concurrent write is overwritten. With -f, a file gets
  the TTL of the source, or none. A file that would keep a TTL which the source
  lacks needs -f or -n.
- -dry-run prints the diff of the same command line, and says if it would
  fail.
- Standard error gets the "doozer undo" for this import, which includes the
  interrupted runs that it has finished.
- Up to 512 files and 2 MiB are one transaction. A larger import stops at the
  first error, and lists what was written.
- An exported ephemeral file is skipped if its session does not exist, or if it
  is a place in a lock or an election.
- .git, .hg, .svn, .bzr and .jj are skipped.
- Invalid JSON or YAML, or a repeated key, replaces a valid text only with
  -force-invalid. In other files it gets a warning: -strict-all refuses all
  three, and -strict invalid JSON.
- Empty input may be a failed export, and is refused without -force-empty.
- A symbolic link is copied as its target. The target must be inside the
  directory or tracked by the same git repository, so that a link cannot publish
  a local secret. The source directory itself may be any link.
- Names consist of letters, digits and . - _ : @ % + and , without spaces.

To keep <path> in sync with a source such as a git checkout, add -delete,
-unchanged-since or both. import then lists the changes, and prints the revision
for the next -unchanged-since. See "doozer help doc/guide-configuration.md".

    $ doozer import -delete -strict-all -unchanged-since 17 conf.d /config
    24

With these flags:

- Values appear only on a terminal, or with -dry-run. A log gets the paths.
- -delete refuses /, and spares session files and files that you cannot see.
- An empty directory may be a failed checkout, and deletes nothing without
  -force-empty. A .gitkeep confirms an empty subdirectory.
- One "doozer undo <path>" undoes the whole import. After that, -unchanged-since
  refuses the same source, but accepts a corrected one.
- If another client changes a file meanwhile, that change stays, and the import
  fails. An import of up to 510 files then normally writes nothing, if you may
  read the whole directory.
- -unchanged-since notices a deletion only as far back as the journal reaches.
  After that, import warns, and creates the file again.
- Each file gets the TTL of the source, or loses its own.
- An import of several transactions says so first, and deletes last.
- Exit status 5: a file has changed since that revision. 65: the source may be
  incomplete, or has an invalid text.
`,
	Setup: func(flags *flag.FlagSet) subcmd.Action {
		var im importer
		flags.BoolVar(&im.skip, "n", false, "keep existing files")
		flags.StringVar(&im.dirValue, "dir-value", "",
			"if a directory has a value, write it to a file with this `name`")
		im.texts.AddFlags(flags)
		flags.BoolVar(&im.forceInvalid, "force-invalid", false, "let broken JSON or YAML replace a valid text")
		im.addPushFlags(flags)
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

	forceInvalid bool              // -force-invalid; -f cannot stand for it, because a script has that in every import
	forceEmpty   bool              // -force-empty: an empty source or subdirectory is accepted
	trustLines   bool              // -trust-lines: -delete accepts JSON lines as the source
	hasNoEnd     bool              // the source's format has no end marker that would reveal truncation
	emptyFolders map[string]string // the empty local subdirectories, by their paths in the tree
}

func (im *importer) importFiles(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	from := args[0]
	dir, err := subcmd.DirToChange(args[1], (inv.Force || im.isPush()) && !im.isDryRun)
	if err := cmp.Or(err, validate.Path(dir, true)); err != nil {
		return err
	}
	im.Invocation, im.dir, im.under = inv, dir, strings.TrimSuffix(dir, "/")
	if err := im.checkPushFlags(); err != nil {
		return err
	}

	info, err := os.Stat(from)
	switch {
	case strings.HasPrefix(from, foreign.ZooKeeperScheme):
		err = im.readZooKeeper(ctx, from)
	case from == "-":
		err = im.readDump(inv.ReadStdin(ctx), standardInput)
	case err != nil:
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
	contents, err := foreign.Read(in, name)
	if err != nil {
		return err
	}
	if !contents.HasText && !im.forceEmpty && !im.deletes { // for -delete, see checkComplete
		return validate.Errorf("%s is empty: has the export failed? (-force-empty accepts that)", name)
	}
	im.takeContents(contents)
	return nil
}

// progressEvery is the time between two messages while a ZooKeeper is read.
const progressEvery = 5 * time.Second

// readZooKeeper adds the nodes of a running ZooKeeper.
func (im *importer) readZooKeeper(ctx context.Context, address string) error {
	shown := time.Now()
	contents, err := foreign.ReadZooKeeper(ctx, address, func(nodes int) {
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
	im.takeContents(contents)
	return nil
}

// takeContents moves the files of a source to the importer. It releases each original at once, so that a
// large import is not in memory twice.
func (im *importer) takeContents(c *foreign.Contents) {
	im.leftOut = leftOut{session: c.LeftOut.OfSessions, flags: c.LeftOut.Flags, beyondLimit: c.LeftOut.BeyondLimit}
	im.caveat, im.hasNoEnd = c.Caveat, c.HasNoEnd
	im.files = slices.Grow(im.files, len(c.Files))
	for i, f := range c.Files {
		planned := im.addFile(im.under+f.Path, f.From, f.Value, f.Session, f.Lifetime)
		planned.isDir = f.IsDir
		c.Files[i] = nil
	}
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
			f.Path = subcmd.DirPrefix(f.Path) + im.dirValue
		}
		kept = append(kept, f)
	}
	im.files = kept
	return wrong.Err()
}
