package main

import (
	"context"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"os/signal"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/quantity"
	"github.com/ha/doozer/store"
)

func benchVerb() verb {
	return verb{
		name: "bench", tidies: true, formats: "json", durable: true,
		brief: "measure how fast the cluster is",
		help: `Writes and then reads files below a new directory, /bench-<random>, over one
connection. Prints how many operations there were in a second, and how long they
took.

    $ doozer bench -count 20000
    SET  20000 in 1.71s  11695/s  50% 1.27ms  90% 1.83ms  99% 3.1ms  max 9.8ms
    GET  20000 in 261ms  76628/s  50% 187µs  90% 301µs  99% 890µs  max 3.2ms

- The figures include this machine and its network.
- The files are deleted at the end, also after an interruption.
`,
		setup: func(fs *flag.FlagSet) action {
			b := benchmark{n: 10_000, clients: 16, size: 100}
			fs.Var((*quantity.Int)(&b.n), "count", "operations of each kind, a `number` from 1 to 1000000")
			fs.Var((*quantity.Int)(&b.clients), "c", "operations at a time, a `number` from 1 to 1024")
			fs.Var((*quantity.Int)(&b.size), "size", "the size of a value, in `bytes`")
			return b.run
		},
	}
}

// benchmark writes and then reads files, with several clients.
type benchmark struct {
	n, clients, size int
	dir              string
}

const (
	mostOps     = 1_000_000
	mostAtATime = 1024
	filesBench  = 256 // that are written, again and again
)

func (b *benchmark) run(ctx context.Context, inv *invocation, _ []string) (err error) {
	switch {
	case b.n < 1 || b.n > mostOps:
		return usageError(fmt.Sprintf("-count: 1 to %d operations", mostOps))
	case b.clients < 1 || b.clients > mostAtATime:
		return usageError(fmt.Sprintf("-c: 1 to %d at a time", mostAtATime))
	case b.size < 0 || b.size > store.LargestValue:
		return usageError(fmt.Sprintf("-size: 0 to %d bytes", store.LargestValue))
	}
	signal.Ignore(syscall.SIGPIPE) // a closed output is an error, after which it deletes its files
	b.dir = "/bench-" + rand.Text()
	defer func() { err = b.cleanUpAfter(ctx, inv.client, err) }()
	value := make([]byte, b.size)
	writer := inv.writer()
	set := func(path string) error {
		_, err := writer.Set(ctx, path, client.Clobber, value)
		return err
	}
	get := func(path string) error {
		_, _, err := inv.client.Get(ctx, path)
		return err
	}
	if err := b.runOperations(ctx, inv, "SET", set); err != nil {
		return err
	}
	return b.runOperations(ctx, inv, "GET", get)
}

// runOperations executes n operations of one kind, and prints how long they took.
func (b *benchmark) runOperations(ctx context.Context, inv *invocation, kind string, op func(path string) error) error {
	took := make([]time.Duration, b.n)
	errs := make([]error, b.clients)
	begun := time.Now()
	var wg sync.WaitGroup
	for c := range b.clients {
		wg.Go(func() {
			for i := c; i < b.n && errs[c] == nil; i += b.clients {
				before := time.Now()
				errs[c] = op(b.filePath(i))
				took[i] = time.Since(before)
			}
		})
	}
	wg.Wait()
	all := time.Since(begun)
	for _, err := range errs {
		if err != nil {
			if ctx.Err() != nil {
				err = interruptionError(ctx)
			}
			return err
		}
	}
	slices.Sort(took)
	return inv.printBench(measurement{kind, b.n, all, took})
}

func (b *benchmark) filePath(i int) string { return fmt.Sprintf("%s/%d", b.dir, i%filesBench) }

// cleanUpAfter deletes the files after the benchmark has ended with err, unless it had no permission to write any.
func (b *benchmark) cleanUpAfter(ctx context.Context, c *client.Client, err error) error {
	if errors.Is(err, client.ErrPermission) {
		return err
	}
	left := b.deleteFiles(ctx, c)
	if err != nil && left != nil {
		return fmt.Errorf("%w; %w", err, left)
	}
	return errors.Join(err, left)
}

// deleteFiles deletes the files, even if ctx has ended.
func (b *benchmark) deleteFiles(ctx context.Context, c *client.Client) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*grace)
	defer cancel()
	for i := range min(b.n, filesBench) {
		if err := c.Del(ctx, b.filePath(i), client.Clobber); err != nil {
			return fmt.Errorf("files are left in %s: %w", b.dir, err)
		}
	}
	return nil
}

// measurement has the durations of all operations of one kind.
type measurement struct {
	kind string
	n    int
	all  time.Duration
	took []time.Duration // in order
}

// percentile returns the time within which this part of the operations was complete.
func (m *measurement) percentile(part float64) time.Duration {
	return m.took[min(len(m.took)-1, int(part*float64(len(m.took))))]
}

func (inv *invocation) printBench(m measurement) error {
	rate := float64(m.n) / m.all.Seconds()
	if inv.format == inJSON {
		return inv.printJSON(map[string]any{
			"op": m.kind, "count": m.n, "seconds": m.all.Seconds(), "per_second": rate,
			"p50_us": m.percentile(.5).Microseconds(), "p90_us": m.percentile(.9).Microseconds(),
			"p99_us": m.percentile(.99).Microseconds(), "max_us": m.percentile(1).Microseconds(),
		})
	}
	_, err := fmt.Fprintf(inv.out, "%-4s %d in %v  %.0f/s  50%% %v  90%% %v  99%% %v  max %v\n", m.kind, m.n, roundDuration(m.all), rate,
		roundDuration(m.percentile(.5)), roundDuration(m.percentile(.9)), roundDuration(m.percentile(.99)), roundDuration(m.percentile(1)))
	return errors.Join(err, inv.out.Flush())
}

// roundDuration rounds a duration to about three digits.
func roundDuration(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}
