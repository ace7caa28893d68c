package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A resting program has its own client, holds a lock with holderLease, and watches configDir. All
// programs of a case share a process, whose last argument is a restTarget as JSON. Each prints
// readyEvent when it has its lock and its watch. After a change of versionFile, it prints heldEvent
// if it still has the lock, and otherwise ends the process.
const readyEvent = "ready\n"

// restCommand makes this program run the resting programs in Go.
const restCommand = "resting"

// restTarget tells the programs where their cluster is. Each of etcd's connects to one member.
type restTarget struct {
	Count int
	Addrs []string
	Login login
	File  string // Doozer's client file; empty for etcd
	Lease float64
}

const (
	restInPython = `
import json, os, sys, threading, traceback
sys.path.insert(0, sys.argv[1])
import doozer
given = json.loads(sys.argv[2])

def rest(lock, watch):
    next(watch)
    assert lock.held, "a lock is lost"
    os.write(1, b"held\n")

threading.excepthook = lambda failure: (traceback.print_exception(*failure[:3]), os._exit(1))
for number in range(given["Count"]):
    db = doozer.Client.from_file(given["File"])
    lock = db.session(given["Lease"]).lock(f"` + programsDir + `/{number}")
    watch = db.watch("` + configGlob + `", db.get("` + versionFile + `").rev)
    next(watch)
    threading.Thread(target=rest, args=(lock, watch), daemon=True).start()
    os.write(1, b"ready\n")
threading.Event().wait()
`
	restInTypeScript = `
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
const { Count, Addrs, Login: { TLS }, File, Lease } = JSON.parse(process.argv[2]);

async function startInDoozer(path) {
  const { Client } = await import(process.argv[1] + "/index.js");
  const db = await Client.fromFile(File);
  const lock = await (await db.session({ lease: Lease })).lock(path);
  const watch = db.watch("` + configGlob + `", { rev: (await db.get("` + versionFile + `")).rev });
  await watch.next();
  return { isHeld: watch.next().then(() => lock.held) };
}

async function startInEtcd(path, number) {
  const { Etcd3 } = await import("etcd3");
  const [rootCertificate, privateKey, certChain] = [TLS.CA, TLS.Key, TLS.Cert].map((file) => readFileSync(file));
  const db = new Etcd3({
    hosts: "https://" + Addrs[number % Addrs.length],
    credentials: { rootCertificate, privateKey, certChain },
    grpcOptions: {
      "grpc.ssl_target_name_override": "` + etcdServerName + `",
      "grpc.use_local_subchannel_pool": 1, // or the clients would share connections
    },
  });
  await db.lock(path).ttl(Lease).acquire();
  const watch = await db.watch().prefix("` + configDir + `/").create();
  return { isHeld: once(watch, "put").then(() => db.get(path).exists()) };
}

for (let number = 0; number < Count; number++) {
  const { isHeld } = await (File ? startInDoozer : startInEtcd)("` + programsDir + `/" + number, number);
  isHeld.then((held) => {
    assert(held, "a lock is lost");
    console.log("held");
  });
  console.log("ready");
}
setInterval(() => {}, 3_600_000);
`
)

// restCommands start the programs.
type restCommands struct {
	dir        string // in which they run, and find npm's etcd3
	byLanguage map[string][]string
}

// installRestPrograms installs the libraries that some cases need into a folder.
func (b *bench) installRestPrograms(ctx context.Context, dir string, cases []restCase) (restCommands, error) {
	c := restCommands{dir, make(map[string][]string)}
	self, selfErr := os.Executable()
	clients, err := filepath.Abs(b.clients)
	if err = errors.Join(selfErr, err); err != nil {
		return c, err
	}
	if slices.Contains(cases, restTypeScript) && !b.hasOld() {
		err = installNpmEtcd(ctx, filepath.Dir(clients), dir)
	}
	if err == nil && (slices.Contains(cases, restTypeScript) || slices.Contains(cases, restPython)) {
		var library string
		if library, err = filepath.Abs(filepath.Join(dir, "typescript")); err == nil {
			c.byLanguage, err = scriptCommands(ctx, clients, library, restInPython, restInTypeScript)
		}
	}
	if err == nil {
		c.byLanguage[goKind] = []string{self, restCommand}
	}
	return c, err
}

// start starts some programs, and returns their process when all are ready.
func (c restCommands) start(ctx context.Context, s *system, language string, count int) (*testcluster.Process, error) {
	target := restTarget{Count: count, Addrs: s.addrs, Login: s.user, Lease: holderLease.Seconds()}
	if s.cluster != nil {
		target.File = s.cluster.User.File
	}
	arg, err := json.Marshal(target)
	if err = errors.Join(err, s.setVersion(ctx, "old")); err != nil {
		return nil, err
	}
	command := c.byLanguage[language]
	cmd := s.command(command[0], slices.Concat(command[1:], []string{string(arg)})...)
	cmd.Dir, cmd.Env = c.dir, append(cmd.Env, "no_grpc_proxy=127.0.0.1", "no_proxy=127.0.0.1")
	p, err := testcluster.Start("the programs in "+language, cmd)
	if err != nil {
		return nil, err
	}
	if err := awaitEvents(ctx, p, readyEvent, count); err != nil {
		p.Kill()
		return nil, err
	}
	return p, nil
}

// checkRestPrograms returns an error unless each program sees a change, and still has its lock.
// Programs that have lost either would look cheap.
func checkRestPrograms(ctx context.Context, s *system, p *testcluster.Process, count int) error {
	if strings.Contains(p.Stdout.String(), heldEvent) {
		return errors.New("a watch has ended during the rest")
	}
	if err := s.setVersion(ctx, "new"); err != nil {
		return err
	}
	return awaitEvents(ctx, p, heldEvent, count)
}

// awaitEvents waits until some programs have printed a line.
func awaitEvents(ctx context.Context, p *testcluster.Process, event string, count int) error {
	ctx, cancel := context.WithTimeout(ctx, scriptTime)
	defer cancel()
	return p.Await(ctx, fmt.Sprintf("all %d have printed %q", count, event), func() bool {
		return strings.Count(p.Stdout.String(), event) == count
	})
}

// setVersion writes versionFile, and leaves no connection behind.
func (s *system) setVersion(ctx context.Context, value string) error {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	c, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer c.Close()
	return c.set(ctx, versionFile, []byte(value))
}

// runResting runs the programs in Go until one of them fails.
func runResting(arg string) error {
	var target restTarget
	if err := json.Unmarshal([]byte(arg), &target); err != nil {
		return err
	}
	programs := newGroup(context.Background())
	for number := range target.Count {
		if err := target.startInGo(programs, number); err != nil {
			return fmt.Errorf("program %d: %w", number, errors.Join(err, context.Cause(programs.ctx)))
		}
		fmt.Print(readyEvent)
	}
	<-programs.ctx.Done()
	return context.Cause(programs.ctx)
}

// startInGo starts a program, which lasts as long as the process.
func (t restTarget) startInGo(programs *group, number int) error {
	c, err := t.dial(programs.ctx, number)
	if err != nil {
		return err
	}
	lost, _, err := takeLock(programs.ctx, c, fmt.Sprint(programsDir, "/", number))
	if err != nil {
		return err
	}
	next, err := c.watch(programs.ctx, configDir)
	if err != nil {
		return err
	}
	programs.start(func(context.Context) error {
		if _, err := next(); err != nil {
			return err
		}
		select {
		case <-lost:
			return errors.New("a lock is lost")
		default:
			fmt.Print(heldEvent)
			return nil
		}
	})
	return nil
}

func (t restTarget) dial(ctx context.Context, number int) (libraryClient, error) {
	if t.File == "" {
		return t.Login.dialEtcd(ctx, t.Addrs[number%len(t.Addrs)])
	}
	cfg := t.Login.doozerConfig()
	cfg.SessionLease = holderLease
	c, err := cfg.Dial(ctx, uriOf(t.Addrs))
	return doozerClient{c}, err
}
