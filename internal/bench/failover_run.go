package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

// Each write has a value of its own. A watch at a healthy member counts how often it happened.
const (
	callsDir  = filesDir + "/calls"
	lastValue = "end" // ends that watch
)

// Each program of Doozer holds one lock all the time, and takes and releases another one.
const (
	onsetLocksDir = filesDir + "/locks"
	onsetLockRate = 1.0 // a second
)

// onsetRun is a new cluster of which one member fails.
type onsetRun struct {
	*sickRun
	scripts  map[string][]string // see scriptCommands; nil for etcd
	stagger  time.Duration       // between the starts of two programs of a script
	ready    barrier             // waits for the other clusters of its stage
	onset    time.Time
	calls    map[string][]call // by language; under mu
	locks    map[string][]call // the same: each lock with its release, and a last check of the held one
	happened map[string]int    // by value
}

// call is a read or a write of a program.
type call struct {
	Ended  float64 // in milliseconds since 1970
	Millis float64
	Value  string // of a write
	Error  string
}

// etcdKeepalive makes etcd's client ping a silent member. gRPC allows no less than 10 s.
func etcdKeepalive() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: time.Second}),
	}
}

// measureOnset records all calls around the failure, and the writes that the cluster has applied.
func (r *onsetRun) measureOnset(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, onsetSpan+2*triesTime)
	defer cancel()
	if r.balanced {
		if err := r.startBalancer(ctx); err != nil {
			return err
		}
	}
	healthy := r.clients[1]
	if err := healthy.set(ctx, filePath(0), fileValue(0)); err != nil {
		return err
	}
	running := newGroup(ctx)
	next, err := healthy.watch(running.ctx, callsDir)
	if err != nil {
		return err
	}
	running.start(func(context.Context) error { return r.countWrites(next) })
	running.start(func(ctx context.Context) error {
		if err := r.runPrograms(ctx); err != nil {
			return err
		}
		return tryAgain(ctx, func(ctx context.Context) error { return healthy.set(ctx, callsDir+"/end", []byte(lastValue)) })
	})
	if err := running.wait(); err != nil {
		return err
	}
	return r.checkWrites()
}

// countWrites counts the values that a watch receives, up to lastValue.
func (r *onsetRun) countWrites(next func() ([][]byte, error)) error {
	for r.happened = make(map[string]int); r.happened[lastValue] == 0; {
		values, err := next()
		if err != nil {
			return fmt.Errorf("count the writes: %w", err)
		}
		for _, value := range values {
			r.happened[string(value)]++
		}
	}
	return nil
}

// checkWrites returns an error unless the watch has received each acknowledged write.
func (r *onsetRun) checkWrites() error {
	for _, calls := range r.calls {
		for _, c := range calls {
			if c.Value != "" && c.Error == "" && r.happened[c.Value] == 0 {
				return fmt.Errorf("%w: the write of %q was acknowledged, and has not happened", errWrong, c.Value)
			}
		}
	}
	return nil
}

// runPrograms lets the member fail under the programs of all languages, and waits for their calls.
func (r *onsetRun) runPrograms(ctx context.Context) error {
	scripts, err := r.startScripts(ctx, callsDir, filePath(0),
		fmt.Sprint(sickPrograms), fmt.Sprint(sickRate/sickPrograms), onsetLocksDir, fmt.Sprint(onsetLockRate),
		fmt.Sprint(r.stagger.Seconds()))
	for _, p := range scripts {
		defer p.Kill()
	}
	if err != nil {
		return err
	}
	var programs []libraryClient
	var streams []stream
	for i := range sickPrograms {
		c, _, err := r.dialProgram(ctx)
		if err != nil {
			return err
		}
		defer c.Close()
		programs, streams = append(programs, c), append(streams, r.callsInGo(c, i)...)
		if d, isDoozer := c.(doozerClient); isDoozer {
			locks, checkHeld, err := r.locksInGo(ctx, d, i)
			if err != nil {
				return err
			}
			defer checkHeld()
			streams = append(streams, locks)
		}
	}

	if err := r.ready(ctx); err != nil {
		return err
	}
	delayed := r.ailment
	delayed.cause = func(ctx context.Context, _ *sickRun) error {
		if err := pauseFor(ctx, regionWarm); err != nil {
			return err
		}
		if r.cluster != nil && !r.balanced {
			r.bench.printProgress("%s, %v: the member has %d programs in Go", r.part, r.system, countAtSite(programs, r.sickSite))
		}
		r.onset = time.Now()
		return r.ailment.cause(ctx, r.sickRun)
	}
	return errors.Join(r.runWhileSick(ctx, delayed, regionWarm, onsetSpan, streams), r.endScripts(ctx, scripts))
}

// callsInGo returns the writes and the reads of a program.
func (r *onsetRun) callsInGo(c libraryClient, program int) []stream {
	name, count := fmt.Sprint("Go-", program), new(atomic.Int64)
	write := func(ctx context.Context) error {
		begun, value := time.Now(), fmt.Sprint(name, "-", count.Add(1))
		return r.noteGoCall(r.calls, begun, value, c.set(ctx, callsDir+"/"+name, []byte(value)))
	}
	read := func(ctx context.Context) error {
		begun := time.Now()
		return r.noteGoCall(r.calls, begun, "", readFirstFile(ctx, c))
	}
	return []stream{{rate: sickRate / sickPrograms, request: write}, {rate: sickRate / sickPrograms, request: read}}
}

// locksInGo takes the lock that a program holds. It returns the other locks, and the last check.
func (r *onsetRun) locksInGo(ctx context.Context, c doozerClient, program int) (_ stream, checkHeld func(), _ error) {
	path, count := fmt.Sprint(onsetLocksDir, "/Go-", program), new(atomic.Int64)
	session, err := c.NewSession(ctx)
	if err != nil {
		return stream{}, nil, err
	}
	held, err := session.Lock(ctx, path)
	lockAndRelease := func(ctx context.Context) error {
		begun := time.Now()
		l, err := session.Lock(ctx, fmt.Sprint(path, "-", count.Add(1)))
		if err == nil {
			err = l.Unlock(ctx)
		}
		return r.noteGoCall(r.locks, begun, "", err)
	}
	checkHeld = func() { _ = r.noteGoCall(r.locks, time.Now(), "", held.Err()) }
	return stream{rate: onsetLockRate, request: lockAndRelease}, checkHeld, err
}

// noteGoCall records a call that has just ended, and returns its error.
func (r *onsetRun) noteGoCall(calls map[string][]call, begun time.Time, value string, err error) error {
	c := call{Ended: float64(time.Now().UnixMilli()), Millis: time.Since(begun).Seconds() * 1e3, Value: value}
	if err != nil {
		c.Error = err.Error()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	calls["Go"] = append(calls["Go"], c)
	return err
}

// columnOf returns the title of a language's column.
func (r *onsetRun) columnOf(language string) string {
	switch _, isDoozer := r.system.(spreadDoozer); {
	case isDoozer:
		return languageColumn(r.system.String(), language)
	case r.sickSite == 0:
		return failedLeader
	}
	return failedFollower
}

// addCalls adds the figures of the calls and the locks.
func (r *onsetRun) addCalls(t *table) {
	for _, language := range clientLanguages() {
		title := r.columnOf(language)
		var twice float64
		for _, c := range r.calls[language] {
			if r.happened[c.Value] > 1 {
				twice++
			}
		}
		slowest, failed := r.countAfterOnset(r.calls[language], title)
		if slowest == 0 {
			continue
		}

		if !slices.Contains(t.columns, title) {
			t.columns = append(t.columns, title)
		}
		add := t.column(slices.Index(t.columns, title))
		add(r.ailment.slowestCallRow(), slowest)
		add(r.ailment.slowestWriteRow(), r.slowestWrite(r.calls[language]))
		add(r.ailment.failedCallsRow(), failed)
		add(r.ailment.twiceRow(), twice)
		if locks := r.locks[language]; len(locks) > 0 {
			slowest, failed = r.countAfterOnset(locks, title)
			add(r.ailment.slowestLockRow(), slowest)
			add(r.ailment.lostLocksRow(), failed)
		}
	}
}

// countAfterOnset returns the figures of a column's calls that ended after the onset. A failed call
// counts with its time, too.
func (r *onsetRun) countAfterOnset(calls []call, title string) (slowest, failed float64) {
	for _, c := range calls {
		if c.Ended < float64(r.onset.UnixMilli()) {
			continue
		}
		if slowest = max(slowest, c.Millis); c.Error == "" {
			continue
		}
		if failed++; failed == 1 {
			r.bench.printProgress("%s, %s: the first failed call: %.200s", r.ailment.name, title, c.Error)
		}
	}
	return slowest, failed
}

// slowestWrite returns the milliseconds of the slowest write that ended after the onset.
func (r *onsetRun) slowestWrite(calls []call) (slowest float64) {
	for _, c := range calls {
		if c.Value != "" && c.Ended >= float64(r.onset.UnixMilli()) {
			slowest = max(slowest, c.Millis)
		}
	}
	return slowest
}
