package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// The table "libraries" has the CPU that a call costs a program in Python and TypeScript, next to
// etcd's libraries. call_cost_scripts.go has the programs.
const (
	librariesSection = "libraries"
	librariesTitle   = "CPU of the program for a call, µs"
)

// Its columns, in the order of libraryPrograms.
const (
	blockingColumn = 1 + iota
	asyncioColumn
	pythonEtcdColumn
	typeScriptColumn
	npmEtcdColumn
	bareHTTPSColumn
)

// debianPython is the Python for which the package python3-etcd3 installs its module.
const debianPython = "/usr/bin/python3"

// callSeries is a row: equal calls, of which a sixth as many precede the measurement.
type callSeries struct {
	row    string
	Call   string // "set", "commit", or "get" for the value of the latest set
	Bytes  int    // of each value
	Calls  int
	AtOnce int
}

func allCallSeries() []callSeries {
	return []callSeries{
		{"a write", "set", 64, 960, 1},
		{"a read", "get", 64, 960, 1},
		{"a write, 32 at once", "set", 64, 1920, 32},
		{"a read, 32 at once", "get", 64, 1920, 32},
		{"a write of 3 kB", "set", 3000, 300, 1},
		{"a read of 3 kB", "get", 3000, 300, 1},
		{"a write of 100 kB", "set", 100_000, 90, 1},
		{"a read of 100 kB", "get", 100_000, 90, 1},
		{"a transaction of 4 writes", "commit", 64, 300, 1},
		{"a transaction of 4 writes of 25 kB", "commit", 25_000, 90, 1},
	}
}

// librariesGoals returns the goals, which are for small reads and writes.
func librariesGoals() (goals []goal) {
	for _, s := range allCallSeries() {
		switch {
		case s.AtOnce > 1:
			goals = append(goals, goal{row: s.row, column: typeScriptColumn, to: bareHTTPSColumn, most: 1.5})
		case s.Bytes == 64 && s.Call != "commit":
			goals = append(goals, goal{row: s.row, column: blockingColumn, to: pythonEtcdColumn, most: 0.9},
				goal{row: s.row, column: asyncioColumn, to: pythonEtcdColumn, most: 0.9},
				goal{row: s.row, column: typeScriptColumn, to: npmEtcdColumn, most: 0.9})
		}
	}
	return goals
}

// libraryProgram is a column. The program gets the exported fields as JSON.
type libraryProgram struct {
	title   string
	command []string

	Library string // selects the calls in the script
	Addr    string // of a node, for libraries that take no client file
	File    string // the client file
	Login   login
	Path    string // begins the paths that it writes
	Series  []callSeries
}

// measureLibraries runs the programs by turns, in the opposite order in each second round.
func (b *bench) measureLibraries(ctx context.Context, t *table) error {
	if err := checkPythonEtcd(ctx); err != nil {
		return err
	}
	all, err := startSystems(ctx, b.temp, b.shipped(), startSecureEtcd)
	if err != nil {
		return err
	}
	defer all.kill()
	programs, err := b.libraryPrograms(ctx, all[0], all[1])
	if err != nil {
		return err
	}

	t.counted = true
	for _, p := range programs {
		t.columns = append(t.columns, p.title)
	}
	for round := range b.rounds {
		for turn := range programs {
			i := []int{len(programs) - 1 - turn, turn}[round%2] // the first program orders all rows
			b.printProgress("%s: round %d of %d, %s", librariesSection, round+1, b.rounds, programs[i].title)
			if err := programs[i].measure(ctx, all[1].dir, t.column(1+i)); err != nil {
				return fmt.Errorf("%s: %w", programs[i].title, err)
			}
		}
	}
	return nil
}

// libraryPrograms installs the libraries, and returns the columns. They have to run in etcd's folder.
func (b *bench) libraryPrograms(ctx context.Context, doozer, etcd *system) ([]libraryProgram, error) {
	clients, err := filepath.Abs(b.clients)
	if err != nil {
		return nil, err
	}
	commands, err := scriptCommands(ctx, clients, filepath.Join(doozer.dir, "typescript"), seriesInPython, seriesInTypeScript)
	if err != nil {
		return nil, err
	}
	python, node := commands["Python"], commands["TypeScript"]
	python[0] = debianPython

	sequential := slices.DeleteFunc(allCallSeries(), func(s callSeries) bool { return s.AtOnce > 1 })
	programs := []libraryProgram{
		{title: "Doozer, Python", command: python, Library: "blocking", Series: sequential},
		{title: "Doozer, asyncio", command: python, Library: "asyncio", Series: sequential},
		{title: "etcd, Python", command: python, Library: "etcd", Series: sequential},
		{title: "Doozer, TypeScript", command: node, Library: "doozer", Series: allCallSeries()},
		{title: "etcd, TypeScript", command: node, Library: "etcd", Series: allCallSeries()},
		{title: "`node:https`", command: node, Library: "https", Series: allCallSeries()},
	}
	for i := range programs {
		p := &programs[i]
		p.Path, p.File, p.Addr, p.Login = filesDir+"/cost", doozer.cluster.User.File, doozer.httpAddrs[0], doozer.user
		if p.Library == "etcd" {
			p.Addr, p.Login = etcd.addrs[0], etcd.user
		}
	}
	return programs, installNpmEtcd(ctx, filepath.Dir(clients), etcd.dir)
}

// checkPythonEtcd returns an error unless debianPython has etcd's library.
func checkPythonEtcd(ctx context.Context) error {
	if out, err := exec.CommandContext(ctx, debianPython, "-c", "import etcd3").CombinedOutput(); err != nil {
		return fmt.Errorf("python3-etcd3: %w; `sudo make tools` installs it: %s", err, out)
	}
	return nil
}

// installNpmEtcd installs the version of npm's etcd3 with which a checkout tests the gateway.
func installNpmEtcd(ctx context.Context, checkout, dir string) error {
	if err := os.CopyFS(dir, os.DirFS(filepath.Join(checkout, "internal/test/etcd/clients/testdata"))); err != nil {
		return fmt.Errorf("copy the lock file of etcd3 from %s: %w", checkout, err)
	}
	cmd := exec.CommandContext(ctx, "npm", "ci", "--prefer-offline", "--ignore-scripts", "--no-audit", "--no-fund")
	cmd.Dir = dir
	if out, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("npm ci: %w: %s", err, out)
	}
	return nil
}

// measure runs the program in a folder, and records a figure for each series.
func (p libraryProgram) measure(ctx context.Context, dir string, add record) error {
	ctx, cancel := context.WithTimeout(ctx, scriptTime)
	defer cancel()
	settings, err := json.Marshal(p)
	if err != nil {
		return err
	}
	cmd, stderr := exec.CommandContext(ctx, p.command[0], p.command[1:]...), new(strings.Builder)
	cmd.Dir, cmd.Stdin, cmd.Stderr = dir, bytes.NewReader(settings), stderr
	cmd.Env = append(os.Environ(), "no_grpc_proxy=127.0.0.1", "no_proxy=127.0.0.1")
	out, err := cmd.Output()
	if err != nil {
		return fmt.Errorf("%w: %s", err, stderr)
	}

	figures := bufio.NewReader(bytes.NewReader(out))
	for _, s := range p.Series {
		figure, err := readFigure(figures)
		if err != nil {
			return err
		}
		add(s.row, figure)
	}
	return nil
}
