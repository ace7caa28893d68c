package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"time"
)

// The part "idle" measures programs that make no calls, and so have no late call that would move
// them. Each language has watchers and as many waiters for a lock. Just after the onset, a client of
// a healthy member changes the watched file, and releases the locks.

const (
	idlePrograms = 9 // of each kind. The failed member has none of them once in 38 runs

	idleFile     = filesDir + "/idle/news"
	idleLocksDir = filesDir + "/idle/locks"

	idleStagger = 700 * time.Millisecond // the longest pause before a start, so that beats and polls spread
	idleGrace   = 20 * time.Millisecond  // for the failure to take effect before the change
)

// The titles of the part's tables, and their goals in milliseconds.
const (
	idleTitle         = "idle programs"
	idleBalancerTitle = "idle programs behind HAProxy"

	idleGoal         = 4000
	idleBalancerGoal = 6000
)

// The scripts are as those of failover_scripts.go. After the client file they get the watched file,
// the directory of the locks, the number of programs of each kind, and the longest pause in seconds.
const (
	idleInPython = `
import json, random, signal, sys, threading, time
folder, file, news, locks_dir, programs, stagger = sys.argv[1:]
sys.path.insert(0, folder)
import doozer

def note(ends, wait):
    error = ""
    try:
        wait()
    except Exception as failure:
        error = repr(failure)
    ends.append(dict(ended=time.time() * 1e3, error=error))

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
calls, locks, threads = [], [], []
for program in range(int(programs)):
    db, session = doozer.Client.from_file(file), doozer.Client.from_file(file).session()
    watch, path = db.watch(news, db.get(news).rev), f"{locks_dir}/Python-{program}"
    next(watch)
    for args in (calls, watch.__next__), (locks, lambda session=session, path=path: session.lock(path)):
        threads.append(threading.Thread(target=note, args=args))
        threads[-1].start()
    time.sleep(random.random() * float(stagger))
print("connected", flush=True)
signal.sigwait([signal.SIGTERM])
for thread in threads:
    thread.join()
print(json.dumps(dict(calls=calls, locks=locks)))
`
	idleInTypeScript = `
import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";
const [folder, file, news, locksDir, programs, stagger] = process.argv.slice(1);
const { Client } = await import(folder + "/index.js");

const note = (wait) => wait.then(() => "", String).then((error) => ({ ended: Date.now(), error }));
const [calls, locks] = [[], []];
for (let program = 0; program < programs; program++) {
  const [db, session] = [await Client.fromFile(file), await (await Client.fromFile(file)).session()];
  const watch = db.watch(news, { rev: (await db.get(news)).rev });
  await watch.next();
  calls.push(note(watch.next()));
  locks.push(note(session.lock(locksDir + "/TypeScript-" + program)));
  await sleep(Math.random() * stagger * 1e3);
}
const ending = once(process, "SIGTERM");
console.log("connected");
await ending;
const made = { calls: await Promise.all(calls), locks: await Promise.all(locks) };
process.stdout.write(JSON.stringify(made), () => process.exit());
`
)

func (a ailment) idleWatchRow() string { return "longest time until a watch is current, ms: " + a.name }

func (a ailment) idleLockRow() string {
	return "longest time until a waiter has its lock, ms: " + a.name
}

func (a ailment) failedWaitsRow() string { return "most failed watches and waiters: " + a.name }

// newIdleTable returns an empty table whose goal is so many milliseconds.
func (b *bench) newIdleTable(title string, millis float64) *table {
	t := &table{columns: []string{title}}
	for i, language := range clientLanguages() {
		t.columns = append(t.columns, languageColumn(b.name, language))
		for _, a := range failures() {
			t.goals = append(t.goals, goal{row: a.idleWatchRow(), column: 1 + i, most: millis},
				goal{row: a.idleLockRow(), column: 1 + i, most: millis}, goal{row: a.failedWaitsRow(), column: 1 + i})
		}
	}
	return t
}

// measureIdle measures each failure on a new cluster.
func (b *bench) measureIdle(ctx context.Context, t *table) error {
	dir, err := os.MkdirTemp(b.temp, "doozer-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	scripts, err := scriptCommands(ctx, b.clients, dir, idleInPython, idleInTypeScript)
	if err != nil {
		return err
	}

	for round := range b.rounds {
		for _, a := range failures() {
			r := b.planOnset(a, scripts)[0]
			r.balanced = t.columns[0] == idleBalancerTitle
			if err := r.runOnCluster(ctx, r.runIdlePrograms); err != nil {
				return err
			}
			r.addWaits(t)
		}
		b.printProgress("%s, after round %d of %d:\n\n%s", failoverSection, round+1, b.rounds, t)
	}
	return nil
}

// runIdlePrograms lets the member fail under the idle programs, and records when each wait ends.
func (r *onsetRun) runIdlePrograms(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, 2*triesTime)
	defer cancel()
	if r.balanced {
		if err := r.startBalancer(ctx); err != nil {
			return err
		}
	}
	endWaits, err := r.prepareWaits(ctx)
	if err != nil {
		return err
	}
	scripts, err := r.startScripts(ctx, idleFile, idleLocksDir,
		fmt.Sprint(idlePrograms), fmt.Sprint(idleStagger.Seconds()))
	for _, p := range scripts {
		defer p.Kill()
	}
	if err != nil {
		return err
	}
	waits := newGroup(ctx)
	for i := range idlePrograms {
		r.startWaitsInGo(waits, i)
	}
	if err := pauseFor(waits.ctx, idleStagger+regionWarm); err != nil {
		return waits.wait()
	}

	failing := newGroup(ctx)
	sick, cure := context.WithCancel(failing.ctx)
	r.onset = time.Now()
	failing.start(func(context.Context) error { return r.ailment.cause(sick, r.sickRun) })
	err = errors.Join(pauseFor(ctx, idleGrace), endWaits(), r.endScripts(ctx, scripts), waits.wait())
	cure()
	if failed := failing.wait(); !errors.Is(failed, context.Canceled) { // a frozen member continues early
		err = errors.Join(err, failed)
	}
	return err
}

// prepareWaits writes the watched file and takes all locks, at a healthy member. The returned function
// changes the file, and releases the locks.
func (r *onsetRun) prepareWaits(ctx context.Context) (endWaits func() error, _ error) {
	healthy := r.clients[1].(doozerClient)
	session, err := healthy.NewSession(ctx)
	if err != nil {
		return nil, err
	}
	for _, language := range clientLanguages() {
		for i := range idlePrograms {
			if _, err := session.Lock(ctx, fmt.Sprint(idleLocksDir, "/", language, "-", i)); err != nil {
				return nil, err
			}
		}
	}
	endWaits = func() error { return errors.Join(healthy.set(ctx, idleFile, []byte("new")), session.Close(ctx)) }
	return endWaits, healthy.set(ctx, idleFile, []byte("old"))
}

// startWaitsInGo starts a watcher and a waiter, each with its own client.
func (r *onsetRun) startWaitsInGo(waits *group, program int) {
	start := func(ends map[string][]call, wait func(context.Context, doozerClient) error) {
		waits.start(func(ctx context.Context) error {
			if err := pauseFor(ctx, rand.N(idleStagger)); err != nil {
				return err
			}
			c, err := r.dialSessionless(ctx)
			if err != nil {
				return err
			}
			defer c.Close()
			_ = r.noteGoCall(ends, time.Now(), "", wait(ctx, c)) // the table counts the error
			return nil
		})
	}
	start(r.calls, func(ctx context.Context, c doozerClient) error {
		_, rev, err := c.Get(ctx, idleFile)
		if err == nil {
			_, err = c.OneFile().Wait(ctx, idleFile, rev+1)
		}
		return err
	})
	start(r.locks, func(ctx context.Context, c doozerClient) error {
		session, err := c.NewSession(ctx)
		if err == nil {
			_, err = session.Lock(ctx, fmt.Sprint(idleLocksDir, "/Go-", program))
		}
		return err
	})
}

// addWaits adds the times from the onset until the last watch and the last waiter were current.
func (r *onsetRun) addWaits(t *table) {
	for i, language := range clientLanguages() {
		add, failed := t.column(1+i), 0.0
		latest := func(waits []call) (millis float64) {
			for _, c := range waits {
				took := c.Ended - float64(r.onset.UnixMilli())
				if millis = max(millis, took); c.Error != "" || took < 0 {
					failed++
					r.bench.printProgress("%s, %s: a wait has failed after %.0f ms: %.200s",
						r.ailment.name, language, took, c.Error)
				}
			}
			return millis
		}
		add(r.ailment.idleWatchRow(), latest(r.calls[language]))
		add(r.ailment.idleLockRow(), latest(r.locks[language]))
		add(r.ailment.failedWaitsRow(), failed)
	}
}
