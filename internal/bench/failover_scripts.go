package main

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"syscall"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The scripts get the folder of the library, a client file, a directory to write in, a file to read,
// the number of programs, each one's writes a second, a directory for locks, their rate, and the seconds
// between the starts of two programs. With 0 seconds, all begin their calls when the last one is connected.
// A program is a client with the default settings, which writes, reads and locks. The scripts print a line
// when all are connected. After SIGTERM they wait for the open calls, and print all calls as JSON.
const (
	callsInPython = `
import itertools, json, random, signal, sys, threading, time
folder, file, top, first, programs, rate, locks_dir, lock_rate, stagger = sys.argv[1:]
sys.path.insert(0, folder)
import doozer

def keep_calling(db, name):
    for count in itertools.count():
        if ends.wait(random.expovariate(float(rate))):
            return
        begun, value, error = time.perf_counter(), name and f"{name}-{count}", ""
        try:
            db.set(f"{top}/{name}", value) if name else db.get(first)
        except Exception as failure:
            error = repr(failure)
        calls.append(dict(ended=time.time() * 1e3, millis=(time.perf_counter() - begun) * 1e3, value=value, error=error))

def keep_locking(session, held, path):
    while not ends.wait(random.expovariate(float(lock_rate))):
        begun, error = time.perf_counter(), ""
        try:
            session.lock(path, 30).release()
        except Exception as failure:
            error = repr(failure)
        locks.append(dict(ended=time.time() * 1e3, millis=(time.perf_counter() - begun) * 1e3, error=error))
    locks.append(dict(ended=time.time() * 1e3, error="" if held.held else "the held lock is lost"))

signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGTERM])
calls, locks, threads, ends = [], [], [], threading.Event()
for program in range(int(programs)):
    db = doozer.Client.from_file(file)
    session, path = db.session(), f"{locks_dir}/Python-{program}"
    threads.append(threading.Thread(target=keep_locking, args=(session, session.lock(path), path + "-short")))
    threads += [threading.Thread(target=keep_calling, args=(db, name)) for name in (f"Python-{program}", "")]
    for thread in threads[-3:] if float(stagger) else []:
        thread.start()
    time.sleep(float(stagger))
for thread in [] if float(stagger) else threads:
    thread.start()
print("connected", flush=True)
signal.sigwait([signal.SIGTERM])
ends.set()
for thread in threads:
    thread.join()
print(json.dumps(dict(calls=calls, locks=locks)))
`
	callsInTypeScript = `
import { setTimeout as sleep } from "node:timers/promises";
const [folder, file, top, first, programs, rate, locksDir, lockRate, stagger] = process.argv.slice(1);
const { Client } = await import(folder + "/index.js");

async function keepCalling(db, name) {
  for (let count = 0; ; count++) {
    await sleep((-Math.log(1 - Math.random()) / rate) * 1e3);
    if (ends) return;
    const [begun, value] = [performance.now(), name && name + "-" + count];
    const error = await (name ? db.set(top + "/" + name, value) : db.get(first)).then(() => "", String);
    calls.push({ ended: Date.now(), millis: performance.now() - begun, value, error });
  }
}

async function keepLocking({ session, held, path }) {
  while (!ends) {
    const begun = performance.now();
    const error = await session.lock(path + "-short", 30_000).then((lock) => lock.release()).then(() => "", String);
    locks.push({ ended: Date.now(), millis: performance.now() - begun, error });
    await sleep((2e3 * Math.random()) / lockRate);
  }
  locks.push({ ended: Date.now(), error: held.held ? "" : "the held lock is lost" });
}

let ends = false;
process.on("SIGTERM", () => (ends = true));
const [calls, locks, running, waiting] = [[], [], [], []];
for (let program = 0; program < programs; program++) {
  const [db, name] = [await Client.fromFile(file), "TypeScript-" + program];
  const [session, path] = [await db.session(), locksDir + "/" + name];
  const held = await session.lock(path);
  waiting.push(() => running.push(keepLocking({ session, held, path }), keepCalling(db, name), keepCalling(db, "")));
  if (stagger > 0) waiting.pop()();
  await sleep(stagger * 1e3);
}
for (const begin of waiting) begin();
console.log("connected");
await Promise.all(running);
process.stdout.write(JSON.stringify({ calls, locks }), () => process.exit());
`
)

// startScripts returns the scripts by language, when all their programs are connected. The caller
// has to kill them, also after an error. args follow the client file.
func (r *onsetRun) startScripts(ctx context.Context, args ...string) (map[string]*testcluster.Process, error) {
	scripts := make(map[string]*testcluster.Process)
	for language, command := range r.scripts {
		p, err := r.startAt(r.programsSite(), slices.Concat(command, []string{r.cluster.User.File}, args)...)
		if err != nil {
			return scripts, err
		}
		scripts[language] = p
	}
	for _, p := range scripts {
		if err := p.Await(ctx, "its programs connect", func() bool { return p.Stdout.String() != "" }); err != nil {
			return scripts, err
		}
	}
	return scripts, nil
}

// endScripts ends the scripts, and records their calls.
func (r *onsetRun) endScripts(ctx context.Context, scripts map[string]*testcluster.Process) error {
	for _, p := range scripts {
		p.Signal(syscall.SIGTERM)
	}
	for language, p := range scripts {
		if err := p.Await(ctx, "its calls end", func() bool { return !p.Alive() }); err != nil {
			return err
		}
		var made struct{ Calls, Locks []call }
		_, printed, _ := strings.Cut(p.Stdout.String(), "\n")
		if err := json.Unmarshal([]byte(printed), &made); err != nil {
			return fmt.Errorf("the calls of %s: %w: %s", p.Name, err, p.Stderr.Tail())
		}
		r.mu.Lock()
		r.calls[language], r.locks[language] = made.Calls, made.Locks
		r.mu.Unlock()
	}
	return nil
}
