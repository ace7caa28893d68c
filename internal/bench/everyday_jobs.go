package main

import (
	"cmp"
	"time"
)

// The kinds of everyday jobs. The programs in all languages know them by these names.
const (
	watchJob   = "watch"   // a change reaches programs that watch its file
	waitJob    = "wait"    // the same with one WAIT for each change; etcd's programs watch
	mirrorJob  = "mirror"  // a change reaches programs that keep a copy of its directory
	namesJob   = "names"   // programs see an instance of a service come and go
	startJob   = "start"   // programs connect, mirror their settings, discover a service, and register
	lockJob    = "lock"    // programs take and release one lock
	counterJob = "counter" // programs increment one file
	listJob    = "list"    // a program reads a directory
)

// The files of the jobs, and the value of each instance.
const (
	everydayValueBytes = 200
	instanceAddress    = "127.0.0.1:8000"
)

// everydayJob is a row of the tables of everyday jobs. The programs receive its exported fields.
type everydayJob struct {
	Kind      string
	Programs  int // each has its own client
	Files     int // in the job's directory
	Instances int // the number of instances in the job's service
	Each      int // the locks or increments of each program in one run

	bytes int           // the size of each file; 0: everydayValueBytes
	runs  int           // in each round
	rest  time.Duration // after each run; its CPU time counts

	goal         float64 // the least ratio of etcd's time to Doozer's
	isSummarized bool    // the page shows it, even if Doozer is ahead
}

// Pauses after a run.
const (
	briefRest = 20 * time.Millisecond
	rareRest  = 300 * time.Millisecond

	// A start returns before a library has done all its work: Doozer's open the stream of their mirrors 20 ms
	// later in Python and TypeScript. These pauses put that work into the CPU time of its own run.
	startRest = 100 * time.Millisecond
	crowdRest = 500 * time.Millisecond // after many starts at once
)

// everydayGoal is the goal of a job that has none of its own.
const everydayGoal = 2

// fleetChangeJob returns the job of the README's row.
func fleetChangeJob() everydayJob {
	return everydayJob{Kind: watchJob, Programs: 1000, Files: 1, runs: 10, rest: briefRest, goal: 3, isSummarized: true}
}

// goJobs returns the rows in Go. The lists are last, because their files make the nodes' heaps large.
func goJobs() []everydayJob {
	return []everydayJob{
		{Kind: watchJob, Programs: 1, Files: 1, runs: 9, rest: rareRest, isSummarized: true},
		{Kind: watchJob, Programs: 100, Files: 1, runs: 20, rest: briefRest, goal: 3},
		fleetChangeJob(),
		{Kind: waitJob, Programs: 1, Files: 1, runs: 9, rest: rareRest},
		{Kind: waitJob, Programs: 1000, Files: 1, runs: 10, rest: briefRest, isSummarized: true},
		{Kind: mirrorJob, Programs: 1000, Files: 100, runs: 10, rest: briefRest, goal: 3, isSummarized: true},
		{Kind: mirrorJob, Programs: 1000, Files: 1000, runs: 10, rest: briefRest},
		{Kind: namesJob, Programs: 300, Instances: 100, runs: 10, rest: briefRest, isSummarized: true},
		{Kind: namesJob, Programs: 300, Instances: 1000, runs: 7, rest: briefRest},
		{Kind: startJob, Programs: 1, Files: 100, Instances: 20, runs: 15, rest: startRest, isSummarized: true},
		{Kind: startJob, Programs: 1, Files: 1000, Instances: 200, runs: 15, rest: startRest},
		{Kind: startJob, Programs: 200, Files: 100, Instances: 20, runs: 1, rest: crowdRest, isSummarized: true},
		{Kind: startJob, Programs: 200, Files: 1000, Instances: 200, runs: 1, rest: crowdRest},
		{Kind: lockJob, Programs: 1, Each: 100, runs: 1, isSummarized: true},
		{Kind: lockJob, Programs: 16, Each: 10, runs: 1, goal: 3},
		{Kind: lockJob, Programs: 200, Each: 1, runs: 1, goal: 3, isSummarized: true},
		{Kind: counterJob, Programs: 1, Each: 100, runs: 1, goal: 3},
		{Kind: counterJob, Programs: 16, Each: 10, runs: 1, goal: 3, isSummarized: true},
		{Kind: listJob, Programs: 1, Files: 10_000, runs: 7, goal: 3, isSummarized: true},
		{Kind: listJob, Programs: 1, Files: 100_000, runs: 1},
	}
}

// scriptJobs returns the rows in Python and TypeScript. They have a tenth of the programs, or 4 in
// place of 16, because all programs of a job share one core there.
func scriptJobs() []everydayJob {
	return []everydayJob{
		{Kind: watchJob, Programs: 1, Files: 1, runs: 5, rest: rareRest},
		{Kind: watchJob, Programs: 10, Files: 1, runs: 10, rest: briefRest},
		{Kind: watchJob, Programs: 100, Files: 1, runs: 7, rest: briefRest},
		{Kind: mirrorJob, Programs: 100, Files: 100, runs: 7, rest: briefRest, isSummarized: true},
		{Kind: mirrorJob, Programs: 100, Files: 1000, runs: 7, rest: briefRest},
		{Kind: namesJob, Programs: 30, Instances: 100, runs: 5, rest: briefRest},
		{Kind: namesJob, Programs: 30, Instances: 1000, runs: 5, rest: briefRest},
		{Kind: startJob, Programs: 1, Files: 100, Instances: 20, runs: 7, rest: startRest, isSummarized: true},
		{Kind: startJob, Programs: 1, Files: 1000, Instances: 200, runs: 5, rest: startRest},
		{Kind: startJob, Programs: 20, Files: 100, Instances: 20, runs: 1, rest: crowdRest},
		{Kind: startJob, Programs: 20, Files: 1000, Instances: 200, runs: 1, rest: crowdRest},
		{Kind: lockJob, Programs: 1, Each: 40, runs: 1},
		{Kind: lockJob, Programs: 4, Each: 10, runs: 1},
		{Kind: lockJob, Programs: 20, Each: 2, runs: 1},
		{Kind: counterJob, Programs: 1, Each: 50, runs: 1},
		{Kind: counterJob, Programs: 4, Each: 10, runs: 1},
		{Kind: listJob, Programs: 1, Files: 10_000, runs: 3},
		{Kind: listJob, Programs: 1, Files: 100_000, runs: 1},
	}
}

// row returns the name of the job's row, with all its sizes.
func (j everydayJob) row() string {
	programs, files, instances := countOf(j.Programs, "program"), countOf(j.Files, "file"), countOf(j.Instances, "instance")
	change := "a change reaches "
	if j.rest == rareRest {
		change = "a rare change reaches "
	}
	switch j.Kind {
	case watchJob:
		return change + countOf(j.Programs, "watcher")
	case waitJob:
		return change + programs + " by `WAIT`"
	case mirrorJob:
		return change + countOf(j.Programs, "mirror") + " of " + files
	case namesJob:
		return countOf(j.Programs, "caller") + " see a server come and go, among " + instances
	case startJob:
		if j.Programs > 1 {
			return "a start with " + files + " and " + instances + ", " + programs + " at once"
		}
		return "a start with " + files + " and " + instances
	case lockJob:
		return "a lock and its release, " + programs
	case counterJob:
		return "an increment, " + programs
	case listJob:
		return "a read of " + files
	}
	return j.commandRow()
}

// valueBytes returns the size of each file.
func (j everydayJob) valueBytes() int { return cmp.Or(j.bytes, everydayValueBytes) }

// operations returns the number of operations in a run. The figures are for one of them.
func (j everydayJob) operations() int {
	switch j.Kind {
	case lockJob, counterJob:
		return j.Programs * j.Each
	case startJob, lockCommand:
		return j.Programs
	}
	return 1
}

// countOf returns a number with a noun, as in "1 file" and "1,000 files".
func countOf(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return formatFigure(float64(n)) + " " + noun + "s"
}
