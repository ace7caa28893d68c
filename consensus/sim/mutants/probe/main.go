// Probe runs schedules of the simulator until one fails, and prints the result as a
// line of JSON. Command mutants builds it with planted bugs.
package main

import (
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"github.com/ha/doozer/consensus/sim"
)

// verdict is the output of the probe.
type verdict struct {
	Schedules int    // the number of schedules, with the one that failed
	Err       string // the error, or ""
}

func main() {
	first := flag.Uint64("first", 1, "the first seed")
	count := flag.Int("count", 100, "how many seeds to try")
	patience := flag.Duration("patience", 15*time.Second, "how long a schedule may take")
	flag.Parse()
	debug.SetGCPercent(800) // there are many short-lived objects

	for i := range *count {
		watch := time.AfterFunc(*patience, func() {
			report(verdict{i + 1, fmt.Sprintf("hang: a schedule took longer than %s", *patience)})
		})
		res := sim.Run(*first+uint64(i), nil)
		watch.Stop()
		if res.Err != nil {
			report(verdict{i + 1, res.Err.Error()})
		}
	}
	report(verdict{Schedules: *count})
}

// report prints v, and ends the process.
func report(v verdict) {
	if err := json.NewEncoder(os.Stdout).Encode(v); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}
