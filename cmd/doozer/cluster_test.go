//go:build unix

package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/proc"
	"github.com/ha/doozer/internal/test/kit/freeaddr"
	"github.com/ha/doozer/internal/test/kit/platform"
	"github.com/ha/doozer/internal/test/kit/scriptcmd"
	"github.com/ha/doozer/internal/test/kit/testcluster"
	"github.com/ha/doozer/internal/text/secretenv"
)

// These scripts have real nodes, processes of their own, which "nodes" starts.
func TestCluster(t *testing.T) { runClusterScripts(t, platform.Union()) }

func TestEachPlatformWithNodes(t *testing.T) { inEachPlatform(t, runClusterScripts) }

func runClusterScripts(t *testing.T, p platform.Platform) {
	testscript.Run(t, testscript.Params{
		Files: scriptsIn(t, filepath.Join("testdata", "cluster")),
		Setup: func(env *testscript.Env) error {
			enterPlatform(env, p)
			env.Values[theProcesses] = map[string]*testcluster.Node{}
			return errors.Join(reserveAddr(env, "NOBODY"), reserveAddr(env, "DOOZER_URI"))
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){
			"modes":     scriptcmd.Modes,
			"timestamp": scriptcmd.Timestamp,

			"fails":  fails,
			"ends":   func(ts *testscript.TestScript, _ bool, args []string) { ends(ts, args) },
			"passes": passes,
			"nodes":  nodes,
			"logged": logged,
			"spare":  spare,
			"signal": signalNode,
			"until":  until,
		},
		Condition: hasTool(t),
	})
}

const theProcesses = "processes"

// nodes <name...>: a new cluster, of which all are members. The script gets
// $name, an address, $name_ID, and DOOZER_URI with all addresses.
func nodes(ts *testscript.TestScript, _ bool, names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	script, err := os.ReadFile(filepath.Join("testdata", "cluster", ts.Name()+".txtar"))
	ts.Check(err)
	if !bytes.Contains(script, []byte("signal ")) {
		ts.Setenv(steadyNodes, "1")
	}

	uri := "doozer:?"
	_, err = testcluster.StartMembers(ctx, len(names), func(i int, flags ...string) (*testcluster.Node, error) {
		n := startNode(ctx, ts, names[i], flags...)
		uri += "ca=" + n.Addr + "&"
		return n, nil
	})
	ts.Check(err)
	ts.Setenv("DOOZER_URI", uri)
}

// spare <name>: one more node, that has no slot.
func spare(ts *testscript.TestScript, _ bool, names []string) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	var flags []string
	if u, err := client.ParseURI(ts.Getenv("DOOZER_URI")); err == nil {
		for _, addr := range u.Addrs {
			flags = append(flags, "-a", addr)
		}
	}

	n := startNode(ctx, ts, names[0], flags...)
	c, err := n.Dial(ctx)
	ts.Check(err)
	defer c.Close()

	rev, err := c.Rev(ctx)
	ts.Check(err)
	_, err = c.Wait(ctx, ctl.NodeFile(n.ID, ctl.Applied), rev+1) // its next pulse
	ts.Check(err)
}

// logged <name> <text>: waits until the log of a node has a text, and prints the log.
func logged(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), awaitLimit)
	defer cancel()
	n := ts.Value(theProcesses).(map[string]*testcluster.Node)[args[0]]
	ts.Check(n.Await(ctx, "it logs "+args[1], func() bool { return strings.Contains(n.Stderr.String(), args[1]) }))
	fmt.Fprint(ts.Stdout(), n.Stderr.String())
}

// signalNode sends a signal to a node: signal <KILL|STOP|CONT> <name...>.
func signalNode(ts *testscript.TestScript, _ bool, args []string) {
	ctx, cancel := context.WithTimeout(context.Background(), awaitLimit)
	defer cancel()
	for _, name := range args[1:] {
		n := ts.Value(theProcesses).(map[string]*testcluster.Node)[name]
		switch args[0] {
		case "KILL":
			n.Kill()
		case "STOP": // on a busy machine its threads still run for a while
			n.Signal(syscall.SIGSTOP)
			stopped := func() bool { return runtime.GOOS != "linux" || proc.StoppedBy(n.Cmd.Process.Pid) != 0 }
			ts.Check(n.Await(ctx, "it stops", stopped))
		case "CONT":
			n.Signal(syscall.SIGCONT)
		default:
			ts.Fatalf("unknown signal %q", args[0])
		}
	}
}

// startNode starts a doozerd with the script's secrets, and waits until it serves.
func startNode(ctx context.Context, ts *testscript.TestScript, name string, flags ...string) *testcluster.Node {
	// The address stays reserved, so that no node of another script answers for a killed one.
	addrs, err := freeaddr.Reserve("127.0.0.1")
	ts.Check(err)
	// Nodes close a link that is silent for 20 times -fill. That must outlast a stall of the
	// machine.
	usual := []string{"-l", addrs[0], "-w", "false", "-pulse", "0.1", "-fill", "0.5"}
	usual = append(usual, strings.Fields(ts.Getenv("NODE_FLAGS"))...)
	cmd := exec.Command("doozerd", append(usual, flags...)...)
	cmd.Env = append(os.Environ(), ts.Value(thePlatform).([]string)...)
	for _, variable := range []string{secretenv.RWVariable, secretenv.ROVariable} {
		if secret := ts.Getenv(variable); secret != "" {
			cmd.Env = append(cmd.Env, variable+"="+secret)
		}
	}
	p, err := testcluster.Start(name, cmd)
	ts.Check(err)
	ts.Defer(p.Kill)
	n, err := p.AwaitNode(ctx)
	ts.Check(err)
	ts.Value(theProcesses).(map[string]*testcluster.Node)[name] = n
	ts.Setenv(name, n.Addr)
	ts.Setenv(name+"_ID", n.ID)
	return n
}
