package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strings"
	"time"
)

// lockFleetCommand makes this program a part of a fleet in the table "fleetlocks". Its argument is
// a lockFleetPart in JSON.
const lockFleetCommand = "lockfleet"

// lockFleetPart describes the programs of one process. Each program has its own client with the default
// settings, holds a lock, and makes no other calls. After a loss it takes the lock again in a new
// session. It prints heldEvent and lostEvent.
//
// A program starts when the previous one holds its lock, so that a slow machine builds up no backlog.
type lockFleetPart struct {
	Kind        string
	Paths       []string // the lock of each program
	UsesAsyncio bool

	Addrs      string // the addresses for programs in Go
	User       login
	ClientFile string
	Doozer     string // the path of the command doozer
}

// The scripts get the folder of the library, and a lockFleetPart.
const (
	lockFleetInPython = `
import asyncio, json, os, sys, threading, time, traceback
sys.path.insert(0, sys.argv[1])
import doozer

part = json.loads(sys.argv[2])
sys.setswitchinterval(0.05)  # each thread that waits for the lock of the interpreter wakes up this often

def hold_in_thread(path, has_held):
    db = doozer.Client.from_file(part["ClientFile"])
    while True:
        try:
            with db.session() as session:
                lock = session.lock(path)
                os.write(1, b"held\n")
                has_held.set()
                lock.wait_lost()
                os.write(1, b"lost\n")
        except doozer.DoozerError:
            time.sleep(1)

async def hold_in_task(path, has_held):
    db = doozer.AsyncClient.from_file(part["ClientFile"])
    while True:
        try:
            async with db.session() as session:
                lock = await session.lock(path)
                os.write(1, b"held\n")
                has_held.set()
                await lock.wait_lost()
                os.write(1, b"lost\n")
        except doozer.DoozerError:
            await asyncio.sleep(1)

async def main():
    tasks = []
    for path in part["Paths"]:
        if part["UsesAsyncio"]:
            tasks.append(asyncio.create_task(hold_in_task(path, has_held := asyncio.Event())))
            await has_held.wait()
        else:
            threading.Thread(target=hold_in_thread, args=(path, has_held := threading.Event()), daemon=True).start()
            has_held.wait()
    await asyncio.gather(*tasks, asyncio.Event().wait())

threading.excepthook = lambda failure: (traceback.print_exception(*failure[:3]), os._exit(1))
asyncio.run(main())
`
	lockFleetInTypeScript = `
import { setTimeout as sleep } from "node:timers/promises";
const { Client, DoozerError } = await import(process.argv[1] + "/index.js");

const part = JSON.parse(process.argv[2]);
async function hold(path, noteHeld) {
  const db = await Client.fromFile(part.ClientFile);
  for (let session; ; await session?.close()) {
    try {
      session = await db.session();
      const lock = await session.lock(path);
      console.log("held");
      noteHeld();
      await lock.waitLost();
      console.log("lost");
    } catch (why) {
      if (!(why instanceof DoozerError)) throw why;
      await sleep(1000);
    }
  }
}
for (const path of part.Paths) await new Promise((noteHeld) => void hold(path, noteHeld));
`
)

// runLockFleet runs programs in Go, or doozer lock, until the process is killed.
func runLockFleet(arg string) error {
	var part lockFleetPart
	if err := json.Unmarshal([]byte(arg), &part); err != nil {
		return err
	}
	debug.SetGCPercent(400) // runFleet gives the reasons for both settings
	runtime.GOMAXPROCS(max(1, runtime.NumCPU()/lockFleetProcesses))

	keepLock, programs := part.keepLockWithClient, newGroup(context.Background())
	if part.Kind == commandKind {
		keepLock = part.keepLockWithCommand
	}
	for _, path := range part.Paths {
		starting, noteHeld := context.WithCancel(programs.ctx)
		programs.start(func(ctx context.Context) error { return keepLock(ctx, path, noteHeld) })
		<-starting.Done()
	}
	<-programs.ctx.Done()
	return context.Cause(programs.ctx)
}

func (p lockFleetPart) dialClient(ctx context.Context) (libraryClient, error) {
	if p.Kind != etcdKind {
		return p.User.dialDoozer(ctx, p.Addrs)
	}
	c, err := p.User.newEtcdClient(strings.Split(p.Addrs, ","), etcdKeepalive()...)
	return etcdClient{c}, err
}

func (p lockFleetPart) keepLockWithClient(ctx context.Context, path string, noteHeld func()) error {
	c, err := p.dialClient(ctx)
	if err != nil {
		return err
	}
	for {
		lost, release, err := takeLock(ctx, c, path)
		if err == nil {
			fmt.Print(heldEvent)
			noteHeld()
			<-lost
			fmt.Print(lostEvent)
		} else {
			time.Sleep(time.Second)
		}
		release()
	}
}

func (p lockFleetPart) keepLockWithCommand(ctx context.Context, path string, noteHeld func()) error {
	for ; ; time.Sleep(time.Second) {
		cmd := exec.CommandContext(ctx, p.Doozer, "-client-file", p.ClientFile, "lock", path, "sh", "-c", "echo; exec cat")
		cmd.Stderr = os.Stderr
		if _, err := cmd.StdinPipe(); err != nil { // cat waits for this pipe, and so ends with this process
			return err
		}
		output, err := cmd.StdoutPipe()
		if err == nil {
			err = cmd.Start()
		}
		if err != nil {
			return err
		}
		_, err = output.Read(make([]byte, 1))
		wasHeld := err == nil
		if wasHeld {
			fmt.Print(heldEvent)
			noteHeld()
		}
		_ = cmd.Wait() // each exit status means that the lock is not held
		if wasHeld {
			fmt.Print(lostEvent)
		}
	}
}
