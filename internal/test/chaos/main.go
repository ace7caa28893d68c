// Command chaos tests Doozer with real processes under real faults. It runs hosts, each in a
// network namespace of its own, with a node and its journal. While clients read, write, watch and
// lock, it kills processes, stops them, slows them down, fills disks, and cuts hosts off from each
// other. Then it checks everything that clients saw: every file's history is linearizable, every
// watch is in order and complete, no acknowledged write is lost, none happens twice, a lock has one
// holder, and all trees are the same.
//
//	chaos [-nodes 3,5] [-time 60s] [-seed n]
//	chaos -recoveries 200 [-tree 100MB] [-seed n]
//
// The first form causes a storm of single faults, which overlap (storm.go). A majority of the nodes
// always keeps its memory. The second form causes outages one after the other (outage_plan.go),
// most of which cost a majority its memory, so that the cluster has to recover from its journals.
//
// The cluster comes from "doozerd init" and "doozerd join", so it has TLS and secrets. Each journal
// is a service of its own, as in the packages. The load runs as a restricted user.
//
// The seed also chooses between the durable and the fast mode. Namespaces need root and the
// command ip. Without them chaos says so, runs all hosts on loopback, and cuts no links. The exit
// status is 1 if a promise was broken, or if nothing could be tested. Then the logs of the
// processes, the journals and the histories are kept.
package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/ha/doozer/internal/text/quantity"
)

// options holds the flags of the command line.
type options struct {
	nodes      string
	faults     string
	seed       uint64
	span       time.Duration
	timeout    time.Duration
	recoveries int
	round      int
	tree       quantity.Size
	longest    time.Duration
	bound      time.Duration
	bin        string
}

func main() {
	opt := new(options)
	flag.StringVar(&opt.nodes, "nodes", "", "the `sizes` of the clusters (default 3,5, or 3 with -recoveries)")
	flag.StringVar(&opt.faults, "faults", "", "the `kinds` of faults, as in kill,nap or 'power cut' (default all)")
	flag.Uint64Var(&opt.seed, "seed", rand.Uint64()>>32, "what the faults and the load are drawn from")
	flag.DurationVar(&opt.span, "time", time.Minute, "how long a storm lasts, for each size")
	flag.DurationVar(&opt.timeout, "timeout", 2*time.Second, "doozerd's -timeout")
	flag.IntVar(&opt.recoveries, "recoveries", 0, "cause that many outages instead of a storm")
	flag.IntVar(&opt.round, "round", 0, "the number of the first outage")
	flag.Var(&opt.tree, "tree", "the `size` of the tree, as in 100MB")
	flag.DurationVar(&opt.longest, "longest", time.Minute, "the longest pause between two steps of an outage")
	flag.DurationVar(&opt.bound, "bound", 15*time.Second, "how soon the cluster must serve after a start that it needs")
	flag.StringVar(&opt.bin, "doozerd", "./bin/doozerd", "the doozerd to test, with doozer-backup next to it")
	flag.Parse()
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	defer stop()

	if err := opt.run(ctx); err != nil {
		stop()
		fmt.Fprintln(os.Stderr, "chaos:", err)
		os.Exit(1)
	}
}

func (opt *options) run(ctx context.Context) error {
	if flag.NArg() > 0 {
		return fmt.Errorf("unexpected argument %q", flag.Arg(0))
	}
	usual := "3,5"
	if opt.recoveries > 0 {
		usual = "3"
	}

	for size := range strings.SplitSeq(cmp.Or(opt.nodes, usual), ",") {
		members, err := strconv.Atoi(size)
		if err != nil || members < 3 {
			return fmt.Errorf("-nodes: %q is not a number from 3 on", size)
		}
		if err := opt.runCampaign(ctx, members); err != nil {
			return err
		}
	}
	return nil
}
