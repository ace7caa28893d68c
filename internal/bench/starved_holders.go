package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"go.etcd.io/etcd/client/v3/concurrency"

	"github.com/ha/doozer/internal/clientfile"
)

// A holder is a program that holds a lock, and takes it again after a loss. Each of its callers
// reads and writes in turn, about once a second.
const (
	holderLease   = 6 * time.Second
	holderCallers = 4
	holderTimeout = 10 * time.Second // of a call, as in Python and TypeScript
)

// A holder prints these lines, and the milliseconds of each successful call.
const (
	heldEvent   = "held\n"
	lostEvent   = "lost\n"
	failedEvent = "failed\n"
)

// The scripts get the folder of the library, a client file, a path of their own, the seconds of the
// lease, and the number of callers.
const (
	holderInPython = `
import itertools, os, random, sys, threading, time
folder, file, path, lease, callers = sys.argv[1:]
sys.path.insert(0, folder)
import doozer

def say(event):
    os.write(1, f"{event}\n".encode())

def keep_calling():
    for turn in itertools.count():
        time.sleep(random.uniform(0.5, 1.5))
        begun = time.monotonic()
        try:
            db.get(path) if turn % 2 else db.set(path, "x")
            say((time.monotonic() - begun) * 1e3)
        except doozer.DoozerError:
            say("failed")

db = doozer.Client.from_file(file)
for _ in range(int(callers)):
    threading.Thread(target=keep_calling, daemon=True).start()
while True:
    try:
        with db.session(int(lease)) as session:
            lock = session.lock(path + "-lock")
            say("held")
            lock.wait_lost()
            say("lost")
    except doozer.DoozerError:
        time.sleep(1)
`
	holderInTypeScript = `
import { setTimeout as sleep } from "node:timers/promises";
const [folder, file, path, lease, callers] = process.argv.slice(1);
const { Client } = await import(folder + "/index.js");

async function keepCalling() {
  for (let turn = 0; ; turn++) {
    await sleep(500 + 1000 * Math.random());
    const begun = performance.now();
    console.log(await (turn % 2 ? db.get(path) : db.set(path, "x")).then(() => String(performance.now() - begun), () => "failed"));
  }
}

const db = await Client.fromFile(file);
for (let i = 0; i < callers; i++) keepCalling();
for (let session; ; await session?.close()) {
  try {
    session = await db.session({ lease: Number(lease) });
    const lock = await session.lock(path + "-lock");
    console.log("held");
    await lock.waitLost();
    console.log("lost");
  } catch {
    await sleep(1000);
  }
}
`
)

// scriptHolders is the number of Doozer's holders in each of Python and TypeScript. The others are in Go.
const scriptHolders = 6

// startHolders starts the balancer and the programs, and waits until all have their locks.
func (r *starvedRun) startHolders(g *group) error {
	front, err := r.startFront(g, r.addrs)
	if err == nil && r.cluster != nil {
		err = r.startScriptHolders(g)
	}
	if err != nil {
		return err
	}
	for len(r.holders) < starvedHolders {
		h := &goHolder{path: r.nextHolderPath()}
		if h.libraryClient, err = r.dialHolder(g.ctx, front); err != nil {
			return err
		}
		r.holders, r.clients = append(r.holders, h), append(r.clients, h)
		g.start(h.keepLock)
		for range holderCallers {
			g.start(h.keepCalling)
		}
	}
	return r.awaitLocks(g.ctx)
}

// awaitLocks waits until each program holds its lock, also after a loss.
func (r *starvedRun) awaitLocks(ctx context.Context) error {
	return await(ctx, r.procs[0], "all programs have their locks", func() bool {
		return !slices.ContainsFunc(r.holders, func(h fmt.Stringer) bool {
			events := h.String()
			return strings.Count(events, heldEvent) <= strings.Count(events, lostEvent)
		})
	})
}

func (r *starvedRun) nextHolderPath() string {
	return fmt.Sprint(programsDir, "/holder-", len(r.holders))
}

func (r *starvedRun) startScriptHolders(g *group) error {
	front, err := r.startFront(g, r.httpAddrs)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(r.cluster.CA)
	file := clientfile.File{Nodes: r.addrs, URLs: []string{"https://" + front}, Secret: r.user.Secret, CAs: []string{string(ca)}}
	path := filepath.Join(r.dir, "holder.client")
	if err := errors.Join(err, os.WriteFile(path, []byte(file.Text()), 0o600)); err != nil {
		return err
	}

	for _, command := range r.scripts {
		for range scriptHolders {
			args := []string{path, r.nextHolderPath(), fmt.Sprint(holderLease.Seconds()), fmt.Sprint(holderCallers)}
			p, err := r.startProgram(g, slices.Concat(command, args)...)
			if err != nil {
				return err
			}
			r.holders = append(r.holders, p.Stdout)
		}
	}
	return nil
}

// dialHolder returns a client that reaches only the balancer.
func (r *starvedRun) dialHolder(ctx context.Context, front string) (libraryClient, error) {
	if r.cluster == nil {
		return r.user.dialEtcd(ctx, front)
	}
	cfg := r.user.doozerConfig()
	cfg.SessionLease, cfg.DialContext = holderLease, new(net.Dialer).DialContext
	c, err := withFirewall(cfg, front).Dial(ctx, front)
	return doozerClient{c}, err
}

// goHolder is a holder with the Go client of Doozer or of etcd.
type goHolder struct {
	libraryClient
	path string

	mu     sync.Mutex
	events strings.Builder
}

// String returns the lines that a script would have printed.
func (h *goHolder) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.events.String()
}

func (h *goHolder) noteEvent(line string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.events.WriteString(line)
}

func (h *goHolder) keepCalling(ctx context.Context) error {
	for turn := 0; pauseFor(ctx, time.Second/2+rand.N(time.Second)) == nil; turn++ {
		begun := time.Now()
		if h.callOnce(ctx, turn%2 == 0) != nil {
			h.noteEvent(failedEvent)
		} else {
			h.noteEvent(fmt.Sprintln(time.Since(begun).Seconds() * 1e3))
		}
	}
	return nil
}

func (h *goHolder) callOnce(ctx context.Context, isWrite bool) error {
	ctx, cancel := context.WithTimeout(ctx, holderTimeout)
	defer cancel()
	if isWrite {
		return h.set(ctx, h.path, []byte("x"))
	}
	_, err := h.get(ctx, h.path)
	return err
}

func (h *goHolder) keepLock(ctx context.Context) error {
	for ctx.Err() == nil {
		if h.holdLock(ctx) != nil {
			_ = pauseFor(ctx, time.Second) // the loop looks at the context
		}
	}
	return nil
}

// holdLock takes the lock in a new session, and waits until the client says that it is lost.
func (h *goHolder) holdLock(ctx context.Context) error {
	lost, release, err := takeLock(ctx, h.libraryClient, h.path+"-lock")
	defer release()
	if err != nil {
		return err
	}

	h.noteEvent(heldEvent)
	select {
	case <-lost:
		h.noteEvent(lostEvent)
	case <-ctx.Done():
	}
	return nil
}

// takeLock takes a lock in a new session. release ends that session, and is never nil. The session
// of etcd has holderLease, and that of Doozer the lease of its client.
func takeLock(ctx context.Context, c libraryClient, path string) (lost <-chan struct{}, release func(), err error) {
	if etcd, ok := c.(etcdClient); ok {
		s, err := concurrency.NewSession(etcd.Client, concurrency.WithTTL(int(holderLease.Seconds())), concurrency.WithContext(ctx))
		if err != nil {
			return nil, func() {}, err
		}
		return s.Done(), func() { s.Close() }, concurrency.NewMutex(s, path).Lock(ctx)
	}

	s, err := c.(doozerClient).NewSession(ctx)
	if err != nil {
		return nil, func() {}, err
	}
	l, err := s.Lock(ctx, path)
	if err == nil {
		lost = l.Done()
	}
	return lost, func() { s.Close(ctx) }, err
}
