package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// Changes are sent to watchers over HTTP one at a time, with a pause before each.
const (
	warmChanges  = 3 // are not timed
	timedChanges = 15
	changePause  = 50 * time.Millisecond
	fanoutTime   = time.Minute // limits the start of a watch, and the way of a change to all watchers
)

// The rows of a number of watchers.
const (
	lastWatcherRow   = "a change reaches the last one, ms"
	watchersCPURow   = "CPU of all servers for a change, ms"
	loadCPURow       = "CPU of the load for a change, ms"
	watcherMemoryRow = "memory for each, kB"
	tenfoldTimeRow   = "ten times the watchers: times the time"
	tenfoldCPURow    = "ten times the watchers: times the CPU of all servers"
)

func rowOfWatchers(count int, row string) string {
	return fmt.Sprintf("%s watchers: %s", humanize.Comma(int64(count)), row)
}

// jsonWatch is how a system is watched over HTTP. Both systems send a line when the watch has
// begun, and for each change a line of JSON with the member "value".
type jsonWatch struct {
	start   starter
	request httpRequest
	encode  func(value []byte) string // as the JSON has it
}

// jsonWatches returns Doozer in the durable mode, and etcd with its defaults.
func (b *bench) jsonWatches() []jsonWatch {
	inBase64 := base64.StdEncoding.EncodeToString
	create := fmt.Sprintf(`{"create_request":{"key":%q,"range_end":%q}}`,
		inBase64([]byte(watchDir+"/")), inBase64([]byte(watchDir+"0"))) // '0' follows '/'
	etcd := jsonWatch{
		start:   startEtcd,
		request: httpRequest{method: "POST", target: "/v3/watch", body: create},
		encode:  inBase64,
	}
	return []jsonWatch{b.watchByHTTP(), rival(b, etcd, b.old.watchByHTTP())}
}

func (b build) watchByHTTP() jsonWatch {
	return jsonWatch{
		start:   withHTTP(b.journaled(true)),
		request: httpRequest{method: "GET", target: "/v1/watch?glob=" + watchDir + "/**"},
		encode:  func(value []byte) string { return string(value) },
	}
}

// compareHTTPWatchers measures the systems by turns, with b.watchers watchers and a tenth of them.
func (b *bench) compareHTTPWatchers(ctx context.Context, t *table) error {
	t.columns, t.counted = append(t.columns, b.name, rival(b, "etcd", b.old.name)), true
	if err := checkOpenFiles(b.watchers + 100); err != nil {
		return err
	}

	watches := b.jsonWatches()
	for round := range b.rounds {
		few := make([]watcherCosts, len(watches))
		for _, count := range []int{b.watchers / 10, b.watchers} {
			for i, w := range watches {
				got, err := w.measure(ctx, b.disk, count)
				if err != nil {
					return fmt.Errorf("%s, %d watchers: %w", t.columns[1+i], count, err)
				}
				b.printProgress("round %d of %d, %s, %d watchers: %.1f ms",
					round+1, b.rounds, t.columns[1+i], count, got.last)

				add := t.column(1 + i)
				add(rowOfWatchers(count, lastWatcherRow), got.last)
				add(rowOfWatchers(count, watchersCPURow), got.cpu)
				add(rowOfWatchers(count, loadCPURow), got.loadCPU)
				add(rowOfWatchers(count, watcherMemoryRow), got.memory)
				if count < b.watchers {
					few[i] = got
					continue
				}
				add(tenfoldTimeRow, got.last/few[i].last)
				add(tenfoldCPURow, got.cpu/few[i].cpu)
			}
		}
	}
	return nil
}

// watcherCosts has the figures of the rows of a number of watchers.
type watcherCosts struct{ last, cpu, loadCPU, memory float64 }

// measure starts the system, and sends changes to watchers that are spread over its nodes. Each
// measurement needs new processes, because a process keeps the memory of earlier watchers.
func (w jsonWatch) measure(ctx context.Context, folder string, count int) (got watcherCosts, err error) {
	all, err := startSystems(ctx, folder, w.start)
	if err != nil {
		return got, err
	}
	defer all.kill()
	s := all[0]
	writer, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return got, err
	}
	defer writer.Close()
	memoryBefore, err := s.residentMemory()
	if err != nil {
		return got, err
	}

	d, following := newDelivery(count, warmChanges+timedChanges, w.encode), newGroup(ctx)
	defer following.running.Wait()
	defer following.cancel(nil)
	if err := forEach(following.ctx, count, func(i int) error {
		lines, err := w.open(following.ctx, s.httpAddrs[i%len(s.httpAddrs)])
		if err == nil {
			following.start(func(context.Context) error { return d.follow(lines) })
		}
		return err
	}); err != nil {
		return got, err
	}

	if _, err := d.send(following.ctx, writer, 0, warmChanges); err != nil {
		return got, err
	}
	cpuBefore, loadBefore := s.cpuTime(), ownCPUTime()
	times, err := d.send(following.ctx, writer, warmChanges, timedChanges)
	if err != nil {
		return got, err
	}
	got.last = median(times)
	got.cpu = inMicros(s.cpuTime()-cpuBefore) / 1e3 / timedChanges
	got.loadCPU = inMicros(ownCPUTime()-loadBefore) / 1e3 / timedChanges
	memory, err := s.residentMemory()
	got.memory = float64(memory-memoryBefore) / 1e3 / float64(count)
	return got, errors.Join(err, context.Cause(following.ctx))
}

// open begins a watch on a new connection, which ends with ctx. It returns the lines that follow
// the first one.
func (w jsonWatch) open(ctx context.Context, addr string) (*bufio.Reader, error) {
	c, err := dialHTTP(ctx, addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(ctx, func() { c.Close() })
	body, err := c.send(w.request, time.Now().Add(fanoutTime))
	if err != nil {
		return nil, err
	}
	lines := bufio.NewReaderSize(body, httpBuffer)
	if _, err := lines.ReadSlice('\n'); err != nil {
		return nil, err
	}
	return lines, c.SetDeadline(time.Time{})
}

// ownCPUTime returns the processor time of this process; 0 where the kernel does not say.
func ownCPUTime() time.Duration {
	used, _ := testcluster.CPUTime(os.Getpid())
	return used
}

// delivery checks that each watcher receives each change once and in order.
type delivery struct {
	watchers int64
	encoded  []string       // the value of each change, as watchers receive it
	received []atomic.Int64 // by how many watchers, for each change
	complete chan time.Time // when the last watcher received a change
}

func newDelivery(watchers, changes int, encode func([]byte) string) *delivery {
	d := &delivery{
		watchers: int64(watchers),
		received: make([]atomic.Int64, changes),
		complete: make(chan time.Time, changes),
	}
	for change := range changes {
		d.encoded = append(d.encoded, encode(changeValue(change)))
	}
	return d
}

// changeValue returns text of 64 bytes.
func changeValue(change int) []byte { return fmt.Appendf(nil, "%064d", change) }

// valueIn returns the text of the member "value" in a line of JSON. It must have no escapes.
func valueIn(line []byte) (value []byte, found bool) {
	_, rest, found := bytes.Cut(line, []byte(`"value":"`))
	value, _, _ = bytes.Cut(rest, []byte(`"`))
	return value, found
}

// follow reads the stream of one watcher until it ends, which is an error.
func (d *delivery) follow(lines *bufio.Reader) error {
	for next := 0; ; {
		line, err := lines.ReadSlice('\n')
		if err != nil {
			return fmt.Errorf("a watch ended after %d changes: %w", next, err)
		}
		value, found := valueIn(line)
		if !found {
			continue
		}
		if next == len(d.encoded) || string(value) != d.encoded[next] {
			return fmt.Errorf("%w: %q after %d changes", errWrong, line, next)
		}
		if d.received[next].Add(1) == d.watchers {
			d.complete <- time.Now()
		}
		next++
	}
}

// send makes some changes. For each it returns the milliseconds from the start of its write until
// the last watcher has it.
func (d *delivery) send(ctx context.Context, writer libraryClient, first, count int) (times []float64, err error) {
	for change := first; change < first+count; change++ {
		if err := pauseFor(ctx, changePause); err != nil {
			return nil, err
		}
		begun := time.Now()
		if err := writer.set(ctx, watchDir+"/config", changeValue(change)); err != nil {
			return nil, errors.Join(err, context.Cause(ctx))
		}
		select {
		case last := <-d.complete:
			times = append(times, inMicros(last.Sub(begun))/1e3)
		case <-time.After(fanoutTime):
			return nil, fmt.Errorf("%d of %d watchers received a change", d.received[change].Load(), d.watchers)
		case <-ctx.Done():
			return nil, context.Cause(ctx)
		}
	}
	return times, nil
}
