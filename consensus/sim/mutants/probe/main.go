// Probe runs schedules of the simulator until one fails. Then it prints how many it ran, a space
// and the error. If none fails, it prints nothing. Command mutants builds it with planted bugs.
package main

import (
	"flag"
	"fmt"
	"os"
	"runtime/debug"
	"time"

	"github.com/ha/doozer/consensus/sim"
)

// patience is how long a schedule may take.
const patience = 15 * time.Second

func main() {
	first := flag.Uint64("first", 1, "the first seed")
	count := flag.Uint64("count", 100, "how many seeds to try")
	flag.Parse()
	debug.SetGCPercent(800) // there are many short-lived objects

	for i := range *count {
		report := func(err error) {
			fmt.Println(i+1, err)
			os.Exit(0)
		}
		watch := time.AfterFunc(patience, func() {
			report(fmt.Errorf("hang: a schedule took longer than %s", patience))
		})
		if err := sim.Run(*first+i, nil).Err; err != nil {
			report(err)
		}
		watch.Stop()
	}
}
