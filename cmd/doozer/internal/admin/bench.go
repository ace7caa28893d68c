package admin

import (
	"cmp"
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
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/store"
)

// BenchVerb is "doozer bench".
var BenchVerb = subcmd.Verb{
	Name: "bench", CleansUpOnSignal: true, Formats: "json", Durable: true, Trial: true,
	Brief: "measure throughput and latency",
	Help: `Writes and then reads files below /bench-<random>, over one connection, and
prints throughput and latency percentiles. The files are deleted afterwards,
even if interrupted.

    $ doozer bench -count 20000
    SET  20000 in 1.71s  11695/s  50% 1.27ms  90% 1.83ms  99% 3.1ms  max 9.8ms
    GET  20000 in 261ms  76628/s  50% 187µs  90% 301µs  99% 890µs  max 3.2ms
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		b := benchmark{n: 10_000, clients: 16, size: 100}
		fs.Var((*quantity.Int)(&b.n), "count", "the `number` of writes, and of reads, up to 1000000")
		fs.Var((*quantity.Int)(&b.clients), "c", "the `number` of concurrent operations, up to 1024")
		fs.Var((*quantity.Int)(&b.size), "size", "the size of a value, in `bytes`")
		return b.run
	},
}

// benchmark writes and then reads files, with several clients.
type benchmark struct {
	n, clients, size int
	dir              string
}

const (
	maxOps         = 1_000_000
	maxConcurrency = 1024
	filesBench     = 256 // the number of distinct files that the benchmark cycles through
)

func (b *benchmark) run(ctx context.Context, inv *subcmd.Invocation, _ []string) (err error) {
	switch {
	case b.n < 1 || b.n > maxOps:
		return cli.Usagef("invalid -count %d: use 1 to %d operations", b.n, maxOps)
	case b.clients < 1 || b.clients > maxConcurrency:
		return cli.Usagef("invalid -c %d: use 1 to %d concurrent operations", b.clients, maxConcurrency)
	case b.size < 0 || b.size > store.MaxValue:
		return cli.Usagef("invalid -size %d: use 0 to %d bytes", b.size, store.MaxValue)
	}
	signal.Ignore(syscall.SIGPIPE) // survive a closed stdout, so that the files are still deleted
	b.dir = "/bench-" + rand.Text()
	defer func() {
		if !errors.Is(err, client.ErrPermission) { // without permission, no file was written
			err = errors.Join(err, b.deleteFiles(ctx, inv.Client))
		}
	}()

	value := make([]byte, b.size)
	writer := inv.Writer()
	set := func(path string) error {
		_, err := writer.Set(ctx, path, client.Clobber, value)
		return err
	}
	get := func(path string) error {
		_, _, err := inv.Client.Get(ctx, path)
		return err
	}
	if err := b.runOperations(ctx, inv, "SET", set); err != nil {
		return err
	}
	return b.runOperations(ctx, inv, "GET", get)
}

// runOperations executes n operations of one kind, and prints how long they took.
func (b *benchmark) runOperations(
	ctx context.Context, inv *subcmd.Invocation, kind string, op func(path string) error,
) error {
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
	if err := cmp.Or(errs...); err != nil {
		return cmp.Or(subcmd.InterruptionError(ctx), err)
	}
	slices.Sort(took)
	return printBench(inv, kind, all, took)
}

func (b *benchmark) filePath(i int) string { return fmt.Sprintf("%s/%d", b.dir, i%filesBench) }

// deleteFiles deletes the files, even if ctx has ended.
func (b *benchmark) deleteFiles(ctx context.Context, c *client.Client) error {
	for i := range min(b.n, filesBench) {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 2*subcmd.Grace)
		err := c.Del(ctx, b.filePath(i), client.Clobber)
		cancel()
		if err != nil {
			return fmt.Errorf("the benchmark's files in %s could not be deleted: %w", b.dir, err)
		}
	}
	return nil
}

// printBench prints the figures for the operations of one kind. took has their durations, sorted.
func printBench(inv *subcmd.Invocation, kind string, all time.Duration, took []time.Duration) error {
	n := len(took)
	rate := float64(n) / all.Seconds()
	p50, p90, p99, longest := took[n/2], took[n*9/10], took[n*99/100], took[n-1]
	object := map[string]any{
		"op":         kind,
		"count":      n,
		"seconds":    all.Seconds(),
		"per_second": rate,
		"p50_us":     p50.Microseconds(),
		"p90_us":     p90.Microseconds(),
		"p99_us":     p99.Microseconds(),
		"max_us":     longest.Microseconds(),
	}
	inv.PrintLine(object, "%-4s %d in %v  %.0f/s  50%% %v  90%% %v  99%% %v  max %v", kind, n, roundDuration(all), rate,
		roundDuration(p50), roundDuration(p90), roundDuration(p99), roundDuration(longest))
	return inv.Out.Flush()
}

// roundDuration rounds a duration to about three digits.
func roundDuration(d time.Duration) time.Duration {
	unit := time.Duration(1)
	for d/unit >= 1000 {
		unit *= 10
	}
	return d.Round(unit)
}
