package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// The tables of everyday jobs show the elapsed time and the CPU time of common tasks in a cluster.
// everyday_jobs.go lists the jobs, and this file measures them. The programs of a job run in a worker
// process (everyday_worker.go): in Go (everyday_programs.go, everyday_libraries.go), or in Python or
// TypeScript (the directory everyday). everyday_commands.go runs the command lines.
const (
	everydaySection = "everyday"
	scriptsSection  = "everydayscripts"
	commandsSection = "commands"
)

// commandsTitle is the title of the commands' part. The other parts have the names of their languages.
const commandsTitle = "Commands"

// The first of the three columns of each figure: Doozer's, the rival's, and their ratio.
const (
	timeColumn = 1 + 3*iota
	serversColumn
	programsColumn
	ratioOffset = 2
)

// turnPause lets a cluster finish its work before the other one takes its turn.
const turnPause = 100 * time.Millisecond

// everydayColumns returns the columns of a part.
func everydayColumns(title, ours, theirs string) []string {
	return []string{title, ours + ", ms", theirs + ", ms", "ratio",
		"servers' CPU: " + ours, "servers' CPU: " + theirs, "servers' CPU: ratio",
		"programs' CPU: " + ours, "programs' CPU: " + theirs, "programs' CPU: ratio"}
}

// everydayTarget is a job at one system. A worker receives it as JSON.
type everydayTarget struct {
	everydayJob
	File  string   // Doozer's client file; empty for etcd
	Addrs []string // each of etcd's programs connects to one of them
	Login login
	Dir   string // has the job's files
	Key   string // the first of these files, which the job may change
	Lock  string // the directory of the job's lock

	Service    string // the directory of the job's instances
	OwnService string // the directory in which starting programs register
}

// jobRunner has the programs of a job at one system.
type jobRunner interface {
	// run does the job once, checks the result, and returns the time that it took.
	run() (time.Duration, error)
	// cpuTime returns the CPU time that the programs have used.
	cpuTime() (time.Duration, error)
	// endTurn closes the clients that the runs have opened.
	endTurn() error
	// close ends the programs.
	close() error
}

// everydayPart is a language, or the commands.
type everydayPart struct {
	title string
	open  func(ctx context.Context, s *system, at everydayTarget) (jobRunner, error)
}

// everydayTable is one of the tables of everyday jobs.
type everydayTable struct {
	name   string
	titles []string // the titles of the parts of the table
	jobs   []everydayJob
}

func everydayTables() []everydayTable {
	return []everydayTable{
		{everydaySection, clientLanguages()[:1], goJobs()},
		{scriptsSection, clientLanguages()[1:], scriptJobs()},
		{commandsSection, []string{commandsTitle}, commandJobs()},
	}
}

// everydaySections returns the sections of these tables.
func (b *bench) everydaySections() (sections []section) {
	for _, e := range everydayTables() {
		sections = append(sections, section{name: e.name, peers: true, measure: func(ctx context.Context, t *table) error {
			return b.measureEveryday(ctx, t, e)
		}})
	}
	return sections
}

// measureEveryday starts both clusters, and measures the jobs that -rows selects.
func (b *bench) measureEveryday(ctx context.Context, t *table, e everydayTable) error {
	rights := testcluster.Config{Rights: []string{"write " + services.DefaultDir + "/**"}}
	all, err := startSystems(ctx, b.disk, b.shippedWith(rights), rival(b, startSecureEtcd, b.old.shippedWith(rights)))
	if err != nil {
		return err
	}
	defer all.kill()

	var parts []everydayPart
	if t.counted = true; e.name == commandsSection {
		parts, t.method, err = b.commandParts(ctx, all[0])
	} else {
		parts, err = b.workerParts(ctx, all[0].dir, e.titles)
	}
	if err != nil {
		return err
	}
	for _, p := range parts {
		t.parts = append(t.parts, &table{columns: everydayColumns(p.title, all[0].name, all[1].name)})
	}

	for number, job := range e.jobs {
		if b.rows != nil && !b.rows.MatchString(job.row()) {
			continue
		}
		begun := time.Now()
		if err := b.measureJob(ctx, all, job, number, parts, t.parts); err != nil {
			return fmt.Errorf("%s: %w", job.row(), err)
		}
		b.printProgress("%s: %s took %.0f s", e.name, job.row(), time.Since(begun).Seconds())
	}
	return nil
}

// measureJob writes the files of a job, registers its instances, and adds its row to the table of each part.
func (b *bench) measureJob(ctx context.Context, all systems, job everydayJob, number int, parts []everydayPart, tables []*table) (err error) {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(1+b.rounds)*scriptTime)
	defer cancel()
	var fixtures programPool
	defer func() { err = errors.Join(err, fixtures.closeAll(ctx)) }()
	var targets []everydayTarget
	for _, s := range all {
		at := s.targetOf(job, number)
		if err := at.prepare(ctx, &fixtures); err != nil {
			return fmt.Errorf("prepare %s: %w", s.name, err)
		}
		targets = append(targets, at)
	}

	for i, p := range parts {
		if err := b.takeTurns(ctx, all, targets, p, tables[i]); err != nil {
			return fmt.Errorf("%s: %w", p.title, err)
		}
		g := goal{row: job.row(), column: timeColumn + ratioOffset, least: cmp.Or(job.goal, everydayGoal)}
		tables[i].goals = append(tables[i].goals, g)
	}
	return nil
}

// targetOf gives a job its own directories.
func (s *system) targetOf(job everydayJob, number int) everydayTarget {
	at, name := everydayTarget{everydayJob: job, Addrs: s.addrs, Login: s.user}, fmt.Sprint("/job", number)
	at.Dir, at.Lock, at.Service = configDir+name, programsDir+name+"-lock", programsDir+name
	if s.cluster != nil {
		at.File, at.Service = s.cluster.User.File, services.DefaultDir+name
	}
	at.Key, at.OwnService = at.filePath(0), at.Service+"-own"
	return at
}

func (at everydayTarget) filePath(file int) string { return fmt.Sprintf("%s/file%06d", at.Dir, file) }

// fileValue returns the first value of each file.
func (at everydayTarget) fileValue() []byte { return bytes.Repeat([]byte("v"), at.valueBytes()) }

// instanceClients limits the clients that register a job's instances. More would take longer to connect than
// the job takes. Each instance still has its own session.
const instanceClients = 100

// prepare writes the job's files, and registers its instances with clients of the pool.
func (at everydayTarget) prepare(ctx context.Context, pool *programPool) error {
	writer, err := pool.open(at)
	if err != nil {
		return err
	}
	const perTransaction = 100
	value := at.fileValue()
	err = forEach(ctx, (at.Files+perTransaction-1)/perTransaction, func(batch int) error {
		var paths []string
		for file := batch * perTransaction; file < min(at.Files, (batch+1)*perTransaction); file++ {
			paths = append(paths, at.filePath(file))
		}
		return writer.setAll(ctx, paths, value)
	})
	if err != nil {
		return err
	}
	return pool.openMany(ctx, at, min(at.Instances, instanceClients), func(first int, p everydayProgram) (err error) {
		for i := first; i < at.Instances && err == nil; i += instanceClients {
			err = pool.register(ctx, p, at.Service, fmt.Sprint("server", i))
		}
		return err
	})
}

// takeTurns starts a job's programs at both systems, and runs the job once to warm them up. The systems
// then take turns, and each second round has the opposite order.
func (b *bench) takeTurns(ctx context.Context, all systems, targets []everydayTarget, p everydayPart, t *table) (err error) {
	var runners []jobRunner
	for i, s := range all {
		r, openErr := p.open(ctx, s, targets[i])
		if openErr != nil {
			return fmt.Errorf("%s: %w", s.name, openErr)
		}
		defer func() { err = errors.Join(err, r.close()) }()
		runners = append(runners, r)
		if _, err := r.run(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
		if err := r.endTurn(); err != nil {
			return fmt.Errorf("%s: %w", s.name, err)
		}
	}

	job := targets[0].everydayJob
	for round := range b.rounds {
		var costs [2]jobCost
		for _, side := range []int{round % 2, 1 - round%2} {
			if costs[side], err = measureTurn(ctx, all[side], job, runners[side]); err != nil {
				return fmt.Errorf("%s: %w", all[side].name, err)
			}
		}
		for i, column := range []int{timeColumn, serversColumn, programsColumn} {
			t.add(job.row(), column, costs[0][i], costs[1][i], costs[1][i]/costs[0][i])
		}
	}
	return nil
}

// jobCost has the milliseconds of one operation: its median time, and the mean CPU time of the servers and
// of the programs.
type jobCost [3]float64

// measureTurn runs a job at one system, as often as a round has it.
func measureTurn(ctx context.Context, s *system, job everydayJob, r jobRunner) (jobCost, error) {
	readCPU := func() (servers, programs time.Duration, err error) {
		used, serversErr := readUsage(s.procs...)
		programs, err = r.cpuTime()
		return used.cpu, programs, errors.Join(serversErr, err)
	}
	perOperation := func(d time.Duration) float64 { return d.Seconds() * 1000 / float64(job.operations()) }
	if err := pauseFor(ctx, turnPause); err != nil {
		return jobCost{}, err
	}
	serversBefore, programsBefore, err := readCPU()
	if err != nil {
		return jobCost{}, err
	}

	var times []float64
	for range job.runs {
		took, err := r.run()
		if err = errors.Join(err, pauseFor(ctx, job.rest)); err != nil {
			return jobCost{}, err
		}
		times = append(times, perOperation(took))
	}
	servers, programs, err := readCPU()
	runs := float64(job.runs)
	cost := jobCost{median(times), perOperation(servers-serversBefore) / runs, perOperation(programs-programsBefore) / runs}
	return cost, errors.Join(err, r.endTurn())
}
