package main

import (
	"context"
	"path/filepath"
)

// The scripts are fleetCommand for Python and TypeScript. They get the folder of the library and a
// fleetPart, and print a fleetReport whenever that changes. Each program has a client with the
// default settings, which shares neither connections nor a TLS context with the others.
const (
	fleetInPython = `
import asyncio, json, os, sys, threading, traceback
sys.path.insert(0, sys.argv[1])
import doozer

part = json.loads(sys.argv[2])
numbers, on_loop = range(part["First"], part["First"] + part["Count"]), part["Kind"] == "` + asyncioKind + `"
versions, registrations, reads, dials = dict.fromkeys(numbers, -1), [], [], []
sys.addaudithook(lambda event, _: event == "socket.connect" and dials.append(None))

class Client(doozer.AsyncClient if on_loop else doozer.Client):
    async def _walk(self, glob, *args, **named):
        walk = await super()._walk(glob, *args, **named)
        if glob == "` + configGlob + `":
            reads.append(self)
        return walk

def note_config(number, mirror):
    version = int(mirror["` + versionFile + `"].text)
    assert reads and version >= versions[number] and len(mirror) == part["Files"], (version, len(mirror))
    versions[number] = version

def run_in_thread(number):
    with starting:
        db = Client.from_file(part["ClientFile"])
        registrations.append(db.register("` + programsDir + `", str(number), ""))
        mirror = db.mirror("` + configGlob + `")
    note_config(number, mirror)
    for _ in mirror.changes():
        note_config(number, mirror)

async def run_in_task(number, starting):
    async with starting:
        db = Client.from_file(part["ClientFile"])
        registrations.append(await db.register("` + programsDir + `", str(number), ""))
        mirror = await db.mirror("` + configGlob + `")
    note_config(number, mirror)
    async for _ in mirror.changes():
        note_config(number, mirror)

async def keep_reporting():
    printed = None
    while True:
        have = list(versions.values())
        report = dict(Version=min(have), Newest=max(have), WithNewest=have.count(max(have)), Dials=len(dials),
                      Rereads=len(reads) - len(set(reads)), InDoubt=sum(r.state == "in doubt" for r in registrations))
        if report != printed:
            print(json.dumps(printed := report), flush=True)
        await asyncio.sleep(part["ReportPeriod"] / 1e9)

async def main():
    starting = asyncio.Semaphore(part["AtOnce"])
    await asyncio.gather(keep_reporting(), *(run_in_task(number, starting) for number in numbers if on_loop))

threading.excepthook = lambda failure: (traceback.print_exception(*failure[:3]), os._exit(1))
starting = threading.Semaphore(part["AtOnce"])
for number in [] if on_loop else numbers:
    threading.Thread(target=run_in_thread, args=(number,), daemon=True).start()
asyncio.run(main())
`
	fleetInTypeScript = `
import assert from "node:assert/strict";
import { Socket } from "node:net";
const { Client } = await import(process.argv[1] + "/index.js");

const part = JSON.parse(process.argv[2]);
const [versions, registrations, { connect }] = [Array(part.Count).fill(-1), [], Socket.prototype];
let [dials, rereads, started, printed] = [0, 0, 0, ""];
Socket.prototype.connect = function (...args) {
  dials++;
  return connect.apply(this, args);
};

function noteConfig(index, { view: { files } }) {
  const version = Number(files.get("` + versionFile + `").text);
  assert(version >= versions[index] && files.size === part.Files, "version " + version + ", files " + files.size);
  versions[index] = version;
}

async function runNext() {
  const index = started++;
  if (index >= part.Count) return;
  const db = await Client.fromFile(part.ClientFile);
  let reads = 0;
  db.ask = async (method, path, query, ...more) => {
    const answer = await Client.prototype.ask.call(db, method, path, query, ...more);
    if (query?.glob === "` + configGlob + `" && query.values && reads++) rereads++;
    return answer;
  };
  registrations.push(await db.register("` + programsDir + `", String(part.First + index), ""));
  const mirror = await db.mirror("` + configGlob + `");
  assert(reads, "the reads of a mirror are not counted");
  runNext();
  noteConfig(index, mirror);
  for await (const _ of mirror.changes()) noteConfig(index, mirror);
}

for (let i = 0; i < part.AtOnce; i++) runNext();
setInterval(() => {
  const newest = Math.max(...versions);
  const report = JSON.stringify({
    Version: Math.min(...versions), Newest: newest, WithNewest: versions.filter((v) => v === newest).length,
    Dials: dials, Rereads: rereads, InDoubt: registrations.filter((r) => r.state === "in doubt").length,
  });
  if (report !== printed) console.log((printed = report));
}, part.ReportPeriod / 1e6);
`
)

// fleetScripts returns the command for each kind of script. It compiles TypeScript's library into
// dir.
func fleetScripts(ctx context.Context, clients, dir string) (map[string][]string, error) {
	commands, err := scriptCommands(ctx, clients, filepath.Join(dir, "library"), fleetInPython, fleetInTypeScript)
	if err == nil {
		commands[asyncioKind] = commands[threadsKind]
	}
	return commands, err
}
