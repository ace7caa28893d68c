package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

// The table of what a watch costs in Python and TypeScript.
const (
	clientsTable = "clients"
	clientsTitle = "a program, with TLS and a user"

	shortWatchRow   = "a short watch, median, ms"
	singleChangeRow = "CPU for each change, one at a time, µs"
	burstChangeRow  = "CPU for each change, 100 at a time, µs"
)

const (
	shortWatches = 50
	joinTime     = 2 * time.Second // until a new watch is in the shared stream
	scriptTime   = 3 * time.Minute // for a whole program
	mostSlowdown = 4.0 / 3         // against older clients
)

// company is what a program has next to the measured watch.
type company struct {
	label   string // begins the names of its rows
	mirrors int
}

func companies() []company { return []company{{"a sole watch: ", 0}, {"next to a mirror: ", 1}} }

// changePhase is a series of writes that a long watch receives. Each step waits until the program has
// the one before. Otherwise a client that falls behind would get larger batches, and look cheaper.
type changePhase struct {
	row            string // empty: it only warms the program up
	steps, changes int    // the latter are the concurrent writes of a step
}

func changePhases() []changePhase {
	return []changePhase{{"", 400, 4}, {singleChangeRow, 600, 1}, {burstChangeRow, 20, 100}}
}

// The programs get the folder of the library, a client file, a directory, the numbers of mirrors and
// of short watches, and each phase as steps,changes. They print a figure for the short watches, an
// empty line for each step, and a figure for each phase. They also run with -old-clients.
const (
	costInPython = `
import contextlib, os, statistics, sys, time
folder, file, top, mirrors, jobs, *phases = sys.argv[1:]
sys.path.insert(0, folder)
import doozer

def job(path):
    begun = time.perf_counter()
    with db.watch(path) as result:
        assert db.set(path, "done") == next(result).rev
    return (time.perf_counter() - begun) * 1e3

db = doozer.Client.from_file(file)
with contextlib.ExitStack() as opened:
    for _ in range(int(mirrors)):
        opened.enter_context(db.mirror(top + "/settings/**"))
    took = [job(f"{top}/results/{i}") for i in range(int(jobs))]
    with db.watch(top + "/changes/*") as watch:
        print(statistics.median(took), flush=True)
        for steps, changes in (map(int, phase.split(",")) for phase in phases):
            begun = time.process_time()
            for _ in range(steps):
                assert len({next(watch).path for _ in range(changes)}) == changes
                os.write(1, b"\n")
            print((time.process_time() - begun) * 1e6 / (steps * changes), flush=True)
`
	costInTypeScript = `
import assert from "node:assert/strict";
import { writeSync } from "node:fs";
const [folder, file, top, mirrors, jobs, ...phases] = process.argv.slice(1);
const { Client } = await import(folder + "/index.js");

async function job(path) {
  const [begun, result] = [performance.now(), db.watch(path)];
  assert.equal(await db.set(path, "done"), (await result.next()).value.rev);
  await result.return();
  return performance.now() - begun;
}

const db = await Client.fromFile(file);
const [opened, took] = [[], []];
while (opened.length < mirrors) opened.push(await db.mirror(top + "/settings/**"));
while (took.length < jobs) took.push(await job(top + "/results/" + took.length));
const watch = db.watch(top + "/changes/*");
await db.list(top); // the watch has begun then
writeSync(1, took.sort((a, b) => a - b)[jobs >> 1] + "\n");
for (const [steps, changes] of phases.map((phase) => phase.split(",").map(Number))) {
  const begun = process.cpuUsage();
  for (let step = 0; step < steps; step++) {
    const paths = new Set();
    for (let i = 0; i < changes; i++) paths.add((await watch.next()).value.path);
    assert.equal(paths.size, changes);
    writeSync(1, "\n");
  }
  const { user, system } = process.cpuUsage(begun);
  writeSync(1, (user + system) / (steps * changes) + "\n");
}
await watch.return();
for (const mirror of opened) mirror.close();
`
)

// scriptCommands returns the commands of two programs by their languages. Each gets the folder of
// its library, which is from the folder clients. That for TypeScript is compiled into dir.
func scriptCommands(ctx context.Context, clients, dir, python, typeScript string) (map[string][]string, error) {
	for _, tool := range []string{"python3", "node", "tsc"} {
		if _, err := exec.LookPath(tool); err != nil {
			return nil, fmt.Errorf("%w; `sudo make tools` installs it, and `make bench` finds it", err)
		}
	}
	out, err := exec.CommandContext(ctx, "tsc", "--project", filepath.Join(clients, "typescript"), "--outDir", dir).
		CombinedOutput()
	if err != nil {
		return nil, fmt.Errorf("tsc: %w: %s", err, out)
	}
	return map[string][]string{
		"Python":     {"python3", "-X", "pycache_prefix=" + dir, "-c", python, filepath.Join(clients, "python", "src")},
		"TypeScript": {"node", "--input-type=module", "-e", typeScript, dir},
	}, os.WriteFile(filepath.Join(dir, "package.json"), []byte(`{"type":"module"}`), 0o600)
}

// installTypeScriptClient compiles the library from the folder clients, so that programs in dir can import it.
func installTypeScriptClient(ctx context.Context, clients, dir string) error {
	library := filepath.Join(dir, "node_modules/doozer-client")
	if _, err := scriptCommands(ctx, clients, library, "", ""); err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(library, "package.json"), []byte(`{"type":"module","main":"index.js"}`), 0o600)
}

// measureClients measures a program in each language. With -old-clients, the older clients take
// turns with them in being first.
func (b *bench) measureClients(ctx context.Context, t *table) error {
	all, err := startSystems(ctx, b.disk, afterSettling(b.shipped()))
	if err != nil {
		return err
	}
	defer all.kill()
	commands, err := b.addClientColumns(ctx, t, all[0].dir)
	if err != nil {
		return err
	}

	for round := range b.rounds {
		for turn := range commands {
			i := []int{turn, len(commands) - 1 - turn}[round%2]
			b.printProgress("%s: round %d of %d, %s", clientsTable, round+1, b.rounds, t.columns[1+i])
			for _, c := range companies() {
				add := func(row string, value float64) { t.add(c.label+row, 1+i, value) }
				if err := all[0].measureScript(ctx, commands[i], c.mirrors, add); err != nil {
					return fmt.Errorf("%s, %s%w", t.columns[1+i], c.label, err)
				}
			}
		}
	}
	return nil
}

// addClientColumns adds a column for each client, and goals against the older ones. It returns the
// command of each column.
func (b *bench) addClientColumns(ctx context.Context, t *table, dir string) (commands [][]string, err error) {
	if dir, err = filepath.Abs(dir); err != nil {
		return nil, err
	}
	now, err := scriptCommands(ctx, b.clients, filepath.Join(dir, "new"), costInPython, costInTypeScript)
	var old map[string][]string
	if err == nil && b.oldClients != "" {
		old, err = scriptCommands(ctx, b.oldClients, filepath.Join(dir, "old"), costInPython, costInTypeScript)
	}
	if err != nil {
		return nil, err
	}

	t.counted, t.spread = true, old != nil
	for _, language := range []string{"Python", "TypeScript"} {
		t.columns, commands = append(t.columns, language), append(commands, now[language])
		if old == nil {
			continue
		}
		t.columns, commands = append(t.columns, "old "+language), append(commands, old[language])
		for _, c := range companies() {
			for _, row := range []string{shortWatchRow, singleChangeRow, burstChangeRow} {
				t.goals = append(t.goals, goal{row: c.label + row, column: len(commands) - 1, to: len(commands), most: mostSlowdown})
			}
		}
	}
	return commands, nil
}

// measureScript runs a program, writes the changes for its long watch, and records its figures.
func (s *system) measureScript(ctx context.Context, command []string, mirrors int, add record) error {
	ctx, cancel := context.WithTimeout(ctx, scriptTime)
	defer cancel()
	writer, err := s.dial(ctx, s.addrs[0])
	if err != nil {
		return err
	}
	defer writer.Close()

	cmd, stderr := exec.CommandContext(ctx, command[0], command[1:]...), new(strings.Builder)
	cmd.Args = append(cmd.Args, s.cluster.User.File, watchDir, strconv.Itoa(mirrors), strconv.Itoa(shortWatches))
	for _, phase := range changePhases() {
		cmd.Args = append(cmd.Args, fmt.Sprintf("%d,%d", phase.steps, phase.changes))
	}
	cmd.Stderr = stderr
	stdout, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		return err
	}

	if err := driveScript(ctx, writer, bufio.NewReader(stdout), add); err != nil {
		cancel()
		return fmt.Errorf("%w: %s", errors.Join(err, cmd.Wait()), stderr)
	}
	return cmd.Wait()
}

// driveScript writes the changes of all phases, at the pace of a program's output.
func driveScript(ctx context.Context, writer libraryClient, output *bufio.Reader, add record) error {
	figure, err := readFigure(output)
	if err != nil {
		return err
	}
	add(shortWatchRow, figure)
	if err := pauseFor(ctx, joinTime); err != nil {
		return err
	}

	set := func(file int) error {
		return writer.set(ctx, fmt.Sprintf("%s/changes/%d", watchDir, file), fileValue(file))
	}
	for _, phase := range changePhases() {
		for range phase.steps {
			if err := forEach(ctx, phase.changes, set); err != nil {
				return err
			}
			if _, err := output.ReadString('\n'); err != nil {
				return fmt.Errorf("the program has not confirmed its changes: %w", err)
			}
		}
		if figure, err = readFigure(output); err != nil {
			return err
		}
		if phase.row != "" {
			add(phase.row, figure)
		}
	}
	return nil
}

// readFigure returns the number in the next line of a program's output.
func readFigure(output *bufio.Reader) (float64, error) {
	line, err := output.ReadString('\n')
	if err != nil {
		return 0, fmt.Errorf("the program has printed no figure: %w", err)
	}
	return strconv.ParseFloat(strings.TrimSpace(line), 64)
}

func clientLanguages() []string { return []string{"Go", "Python", "TypeScript"} }
