package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// tester stands for this process where a link names two places.
const tester = -1

// network is what the nodes run on: a namespace for each place. A bridge connects them, and this
// process has an address on it. Names and addresses are derived from the process id, so runs at the
// same time do not collide. The zero value is the loopback, whose links cannot be cut.
//
// Only one goroutine at a time may call setCut, setPlug and close.
type network struct {
	bridge string // its name; all other names begin with it
	subnet string // the first three numbers of all addresses
	places int
	cuts   map[[2]int]int // in force, by their two ends
}

// newNetwork creates the namespaces. If it cannot, it leaves nothing behind, and returns the
// loopback and the reason.
func newNetwork(places int) (network, error) {
	pid := os.Getpid()
	w := network{
		bridge: fmt.Sprintf("dz%d", pid%1_000_000),
		subnet: fmt.Sprintf("10.%d.%d", 128+pid>>8&127, pid&255),
		places: places,
		cuts:   make(map[[2]int]int),
	}

	if out, err := runTool("ip", "route", "show", "to", "match", w.hostOf(tester)); err != nil {
		return network{}, err
	} else if strings.Contains(out, w.subnet) {
		return network{}, fmt.Errorf("%s.0/24 is in use here: %s", w.subnet, out)
	}

	err := runIP(
		"link add "+w.bridge+" type bridge",
		"addr add "+w.hostOf(tester)+"/24 dev "+w.bridge,
		"link set "+w.bridge+" up",
	)
	for i := 0; i < places && err == nil; i++ {
		ns, plug := w.namespaceOf(i), w.plugOf(i)
		err = runIP(
			"netns add "+ns,
			"link add "+plug+" type veth peer name eth0 netns "+ns,
			"link set "+plug+" master "+w.bridge+" up",
			"-n "+ns+" addr add "+w.hostOf(i)+"/24 dev eth0",
			"-n "+ns+" link set eth0 up",
			"-n "+ns+" link set lo up",
		)
	}
	if err != nil {
		return network{}, errors.Join(err, w.close())
	}
	return w, nil
}

func (w network) canCut() bool                 { return w.bridge != "" }
func (w network) namespaceOf(place int) string { return fmt.Sprintf("%s-%d", w.bridge, place) }
func (w network) plugOf(place int) string      { return fmt.Sprintf("%sv%d", w.bridge, place) }

func (w network) String() string {
	if !w.canCut() {
		return "loopback: no link can be cut"
	}
	return fmt.Sprintf("%d network namespaces on the bridge %s, %s.0/24", w.places, w.bridge, w.subnet)
}

// hostOf returns the address of a place, without a port. That of the tester ends with 1.
func (w network) hostOf(place int) string {
	return fmt.Sprintf("%s.%d", w.subnet, place-tester+1)
}

// hosts returns the places for a cluster's machines, or nil for the loopback.
func (w network) hosts() (all []testcluster.Host) {
	for i := range w.places {
		all = append(all, testcluster.Host{IP: w.hostOf(i), Enter: []string{"ip", "netns", "exec", w.namespaceOf(i)}})
	}
	return all
}

// setCut drops all packets of some links, which are pairs of sender and receiver, or undoes that.
// Two cuts of the same link have to be undone twice.
func (w network) setCut(links [][2]int, cut bool) error {
	change, verb := 1, " route add"
	if !cut {
		change, verb = -1, " route del"
	}

	var commands []string
	for _, l := range links {
		before := w.cuts[l]
		if w.cuts[l] += change; before == 0 || w.cuts[l] == 0 {
			commands = append(commands, "-n "+w.namespaceOf(l[0])+verb+" blackhole "+w.hostOf(l[1])+"/32")
		}
	}
	return runIP(commands...)
}

// setPlug puts a place on the network ("up"), or takes it off ("down").
func (w network) setPlug(place int, state string) error {
	return runIP("link set " + w.plugOf(place) + " " + state)
}

// close removes the network. All processes there must have ended.
func (w network) close() (err error) {
	remove := func(kind, dir, name string) {
		if _, missing := os.Stat(dir + name); missing == nil {
			err = errors.Join(err, runIP(kind+" del "+name))
		}
	}

	for i := range w.places {
		remove("link", "/sys/class/net/", w.plugOf(i)) // this deletes its other end, too
		remove("netns", "/run/netns/", w.namespaceOf(i))
	}
	if w.canCut() {
		remove("link", "/sys/class/net/", w.bridge)
	}
	return err
}

// runIP runs the program ip for each line of arguments, until one fails.
func runIP(lines ...string) error {
	for _, line := range lines {
		if _, err := runTool("ip", strings.Fields(line)...); err != nil {
			return err
		}
	}
	return nil
}

// runTool runs a program of the system, and returns its output. It also runs after a signal, since
// it may have to clean up.
func runTool(name string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, name, args...).CombinedOutput()
	text := strings.TrimSpace(string(out))
	if err != nil {
		err = fmt.Errorf("%s %s: %w: %s", name, strings.Join(args, " "), err, text)
	}
	return text, err
}
