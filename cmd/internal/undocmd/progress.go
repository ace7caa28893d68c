package undocmd

import (
	"context"
	"fmt"
	"io"
	"iter"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/undo"
)

// Progress shows how many files are written. At a terminal it updates one line, and elsewhere it prints
// a line every 10 percent.
type Progress struct {
	w          io.Writer
	isTerminal bool
	total      int
	percent    int // the percentage at the last call of Show
}

// NewProgress returns a Progress for total files. total must be above 0.
func NewProgress(w io.Writer, total int) *Progress {
	return &Progress{w: w, isTerminal: cli.IsTerminal(w), total: total, percent: -1}
}

// Show shows the number of files that are done, if it has grown enough.
func (p *Progress) Show(done int) {
	before := p.percent
	switch p.percent = done * 100 / p.total; {
	case p.isTerminal && p.percent > before:
		fmt.Fprintf(p.w, "\r%d of %s", done, filesText(p.total))
	case p.percent/10 > before/10:
		fmt.Fprintf(p.w, "%d of %s\n", done, filesText(p.total))
	}
}

// End finishes the progress line at a terminal with a line feed.
func (p *Progress) End() {
	if p.isTerminal {
		fmt.Fprintln(p.w)
	}
}

// IfTerminal returns w if it is a terminal, or else io.Discard. It is for the progress of commands
// that are otherwise quiet, since cron sends a mail for any output.
func IfTerminal(w io.Writer) io.Writer {
	if cli.IsTerminal(w) {
		return w
	}
	return io.Discard
}

// meterWalk reports its progress every walkReportEvery, but only after fewWalked files. A slow walk with
// fewer files is just waiting for the node.
const (
	walkReportEvery = 2 * time.Second
	fewWalked       = 100
)

// meterWalk yields the files of a walk over a glob, and reports their number while that takes long.
func meterWalk(w io.Writer, glob string, files iter.Seq2[client.File, error]) iter.Seq2[client.File, error] {
	return func(yield func(client.File, error) bool) {
		read, shown := 0, time.Now()
		for f, err := range files {
			if read++; read > fewWalked && time.Since(shown) >= walkReportEvery {
				fmt.Fprintf(w, "%s of %s read so far\n", filesText(read), glob)
				shown = time.Now()
			}
			if !yield(f, err) {
				return
			}
		}
	}
}

// meteredSource returns a source that reads only through cmd.Client, and shows the progress of long
// reads at a terminal.
func (cmd *Command) meteredSource() undo.Source {
	return source{Client: cmd.Client, progress: IfTerminal(cmd.Errs), isLocal: cmd.IsLocal}
}

// ReadTree reads the files of root, a path or a glob, at revision rev. At a terminal it shows the
// progress of a long read.
func (cmd *Command) ReadTree(ctx context.Context, root string, rev int64) (undo.Tree, error) {
	return undo.ReadTree(ctx, cmd.meteredSource(), root, rev)
}
