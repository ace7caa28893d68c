package main

import (
	"context"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"
)

// The goals for requests to an aged cluster at ten times the size.
const (
	forOne      = 2   // the factor by which the processor time of a request for one thing may grow
	forAll      = 15  // the factor by which the processor time of a request for everything may grow
	longestRead = 100 // milliseconds that a bystander's read may take during a read of another client
)

// agedRow is a request to an agedCluster, or a few that belong together. growth_requests.go has the list.
type agedRow struct {
	what  string  // the text after the names of the steps in the row's name
	most  float64 // forOne or forAll
	steps []agedStep

	at         moment
	restricted bool // the restricted user sends the requests
	writes     bool // the goal longestRead does not apply

	// refill is called before each repetition, and its time does not count. It may be nil.
	refill func(c *agedCluster, ctx context.Context) error
}

// moment selects the revision that a request reads.
type moment string

// The moments, as the rows name them.
const (
	atPresent moment = ""
	recently  moment = ", a moment ago"
	longAgo   moment = ", long ago" // before the large deletions
)

// agedPart is the rows of one protocol.
type agedPart struct {
	title string
	rows  []agedRow
}

// name returns the name of the row in the table.
func (r *agedRow) name() string {
	var names []string
	for _, s := range r.steps {
		if name := "`" + s.label() + "`"; len(names) == 0 || name != names[len(names)-1] {
			names = append(names, name)
		}
	}
	if len(names) > 5 {
		names = []string{fmt.Sprint(len(names), " calls")}
	}
	name := strings.TrimSpace(strings.Join(names, ", ")+" "+r.what) + string(r.at)
	if r.restricted {
		name += ", restricted user"
	}
	if r.most == forAll {
		name += " (all)"
	}
	return name
}

// measureAged starts two aged clusters, of a size and of ten times that, and returns a table for each
// protocol. For span, see agedCluster. It starts nothing if no row is selected.
func (b *bench) measureAged(ctx context.Context, size int, span time.Duration) (tables []*table, err error) {
	ctx, cancel := context.WithCancel(ctx)
	clusters := [2]*agedCluster{{size: size, span: span}, {size: 10 * size, span: span}}
	var started systems
	defer func() {
		cancel()
		started.kill()
		clusters[0].running.Wait()
		clusters[1].running.Wait()
	}()

	parts := agedParts()
	for _, part := range parts {
		tables = append(tables, &table{columns: []string{
			part.title, "usual size, µs", "ten times that, µs", "ratio", "longest read of a bystander, ms", "lost locks",
		}})
	}
	var failures []error
	// All reads come first, because the writes push the old revisions out of the history.
	for _, writes := range []bool{false, true} {
		for i, part := range parts {
			for _, r := range part.rows {
				if r.writes != writes || !b.selectsRow(r.name()) {
					continue
				}
				if started == nil {
					if started, err = startSystems(ctx, b.temp, clusters[0].start(b.build), clusters[1].start(b.build)); err != nil {
						return nil, err
					}
				}
				if err := r.addTo(ctx, tables[i], clusters, b.rounds); err != nil {
					failures = append(failures, fmt.Errorf("%s: %w", r.name(), err))
				}
				if ctx.Err() != nil {
					return nil, ctx.Err()
				}
				b.printProgress("%s done", r.name())
			}
		}
	}
	return tables, errors.Join(failures...)
}

// addTo measures both clusters in turns, and adds the row and its goals to t. A first round fills the
// caches, and counts only for the bystanders. A request that needs a refill has no such round.
func (r *agedRow) addTo(ctx context.Context, t *table, clusters [2]*agedCluster, rounds int) error {
	name, longest, lost := r.name(), time.Duration(0), 0
	for _, c := range clusters {
		c.awaitWell(ctx)
	}
	for round := range rounds + 1 {
		if round == 0 && r.refill != nil {
			continue
		}
		var took [2]float64
		for i, c := range clusters {
			cpu, read, err := r.measure(ctx, c)
			if err != nil {
				return err
			}
			locks, err := c.bystanders.takeLostLocks(ctx)
			if err != nil {
				return err
			}
			took[i], longest, lost = inMicros(cpu), max(longest, read), lost+locks
		}
		if round > 0 {
			t.add(name, 1, took[0], took[1], took[1]/took[0])
		}
	}

	t.add(name, 4, inMicros(longest)/1000, float64(lost))
	t.goals = append(t.goals, goal{row: name, column: 3, most: r.most}, goal{row: name, column: 5})
	if !r.writes {
		t.goals = append(t.goals, goal{row: name, column: 4, most: longestRead})
	}
	return nil
}

// mostRepeats limits the requests of a round.
const mostRepeats = 1000

// measure returns the cluster's processor time for one request, including the work that follows the
// answer, and the longest read of the bystander meanwhile.
func (r *agedRow) measure(ctx context.Context, c *agedCluster) (cpu, read time.Duration, err error) {
	if r.refill != nil {
		if err := r.refill(c, ctx); err != nil {
			return 0, 0, err
		}
		c.awaitQuiet()
	}
	if _, err := c.bystanders.takeLongestRead(ctx); err != nil {
		return 0, 0, err
	}

	before, began, repeats := c.processorTime(), time.Now(), 0
	for repeats == 0 || r.refill == nil && repeats < mostRepeats && time.Since(began) < c.span {
		if err := r.send(ctx, c); err != nil {
			return 0, 0, err
		}
		repeats++
	}
	cpu = (c.awaitQuiet() - before) / time.Duration(repeats)
	read, err = c.bystanders.takeLongestRead(ctx)
	return cpu, read, err
}

// requestTime limits the steps of one row.
const requestTime = 2 * time.Minute

// send sends the row's requests once.
func (r *agedRow) send(ctx context.Context, c *agedCluster) error {
	ctx, cancel := context.WithTimeout(ctx, requestTime)
	defer cancel()
	call := &agedCall{agedCluster: c, from: &c.administrator, names: c.namesAt(r.at)}
	if r.restricted {
		call.from = &c.restricted
	}
	for _, s := range r.steps {
		if err := call.do(ctx, s); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}
	return nil
}

// namesAt returns the placeholders for the next request, each followed by its text.
func (c *agedCluster) namesAt(at moment) []string {
	c.calls++
	rev, when := int64(0), time.Now()
	switch at {
	case recently:
		rev = c.writer.recent(c.calls)
	case longAgo:
		rev, when = c.old[c.calls%len(c.old)], c.oldTime
	}
	atRev := ""
	if rev > 0 {
		atRev = fmt.Sprint("rev: ", rev)
	}
	number := func(n int) string { return fmt.Sprintf("%07d", n) }
	return []string{
		"{rev}", fmt.Sprint(rev), // 0 for the present
		"{at}", atRev, // the field of a verb that selects the revision
		"{ms}", fmt.Sprint(when.UnixMilli()),
		"{file}", number(scattered(c.calls, c.size/2)), "{lastFile}", number(c.size - 1),
		"{key}", number(scattered(c.calls, c.keys()/2)), "{lastKey}", number(c.keys() - 1),
		"{expiring}", number(scattered(c.calls, c.expiring())), "{lastExpiring}", number(c.expiring() - 1),
		"{middle}", strconv.Itoa(c.size / 2),
		"{new}", strconv.Itoa(c.calls), // a number that no earlier request had
		"{session}", c.session, "{lease}", fmt.Sprint(c.lease), "{leaseHex}", fmt.Sprintf("%x", c.lease),
		"{beforeDeletion}", fmt.Sprint(c.deleted - 1), "{afterDeletion}", fmt.Sprint(c.deleted + 1),
		"{forgotten}", fmt.Sprint(c.forgotten - int64(c.calls%100)),
		"{secret}", c.admin.Secret,
	}
}
