// Mutants tests the simulator. It plants bugs in consensus and store, one at a time, and counts how
// many schedules the simulator takes to find each.
//
//	go run ./consensus/sim/mutants              all bugs, in half an hour
//	go run ./consensus/sim/mutants -v RSVP      those with RSVP in their names
//	go run ./consensus/sim/mutants -o consensus/sim/mutants/found.txt RSVP
//	                                            put their new results into the report
//
// A planted bug is an edit of the source. bugs/*.txt list them; kit/planted has the format. The
// go command gets the edited copies by -overlay, so the files themselves do not change. For each
// bug, schedules run from several starting seeds until the first that fails. As a control, the
// unchanged code passes the same schedules.
//
// # What finds a bug
//
//	conduct          a node broke a rule: it promised, voted, skipped or nominated what it must not
//	agreement        two nodes learned different values
//	validity         a mutation was applied twice, was refused and applied, or is acknowledged and not in the log
//	order            a mutation was applied below what was visible when it was proposed
//	stale read       a read missed what was acknowledged, or shown to a reader, before it began
//	tree             a node's files or their revisions differ from the log's
//	watch            a watch missed a change, or returned one twice or out of order
//	linearizability  no order explains the history of a register
//	liveness, storm, hang
//	                 the cluster does not continue after the faults, or does not come to rest
//	assertion        the state machine checked itself
//	crash            any other panic
//
// # Bugs that are not found
//
// Three planted bugs break no promise, and only delay something by milliseconds. Without REJECT, a
// higher round continues by itself. A node that always asks the same node learns from heartbeats
// and LEARNs. An entry for which a reader waits is in use everywhere by the next heartbeat.
//
// An edit is not listed if another rule makes it harmless. Examples: a node whose own nominations
// do not raise its "seen" (learning them does, and no client was answered before); a read that
// waits until its point is learned (the driver applies it before it takes the answer); a GRANT with
// the present "seen" (the reader waits longer).
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"

	"github.com/ha/doozer/internal/test/kit/planted"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt)
	defer stop()
	if err := run(ctx); err != nil {
		fmt.Fprintln(os.Stderr, "mutants:", err)
		os.Exit(1)
	}
}

func run(ctx context.Context) error {
	starts := flag.Int("starts", 5, "how many starting seeds")
	limit := flag.Int("n", 6000, "how many schedules from each")
	workers := flag.Int("j", 2, "how many bugs to try at once")
	file := flag.String("o", "", "write the report to this `file`, and keep its results of other bugs")
	verbose := flag.Bool("v", false, "print each bug when it is done")
	flag.Parse()

	root, err := planted.ModuleRoot(ctx)
	if err != nil {
		return err
	}
	groups, err := loadBugs()
	if err != nil {
		return err
	}
	rows := make(map[string]row)
	if *file != "" {
		old, err := os.ReadFile(*file)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		rows = rowsOf(string(old))
	}
	b := &bench{root: root, starts: *starts, limit: *limit}
	named := chooseMutants(groups, func(m *planted.Bug) bool {
		has := func(part string) bool { return strings.Contains(m.Name, part) }
		return flag.NArg() == 0 || slices.ContainsFunc(flag.Args(), has)
	})
	err = b.tryAll(ctx, named, *workers, func(m *planted.Bug, o *outcome) {
		rows[m.Name] = o.row(m, *limit)
		if *verbose {
			fmt.Fprintln(os.Stderr, rows[m.Name])
		}
	})
	if err != nil {
		return err
	}
	text := b.report(groups, rows)
	if *file == "" {
		fmt.Print(text)
		return nil
	}
	return os.WriteFile(*file, []byte(text), 0o666)
}

// tryAll tries the mutants, with that many workers, and passes each outcome to report. The first
// error ends all of them.
func (b *bench) tryAll(ctx context.Context, all []*planted.Bug, workers int, report func(*planted.Bug, *outcome)) error {
	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	var reporting sync.Mutex
	var wg sync.WaitGroup
	places := make(chan struct{}, workers)
	for _, m := range all {
		places <- struct{}{}
		wg.Go(func() {
			o, err := b.tryMutant(ctx, m)
			<-places
			reporting.Lock()
			defer reporting.Unlock()
			if err != nil {
				fail(fmt.Errorf("%s: %w", m.Name, err))
			} else {
				report(m, o)
			}
		})
	}
	wg.Wait()
	return context.Cause(ctx)
}
