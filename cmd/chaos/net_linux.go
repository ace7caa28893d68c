package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// bridge is a network of namespaces, one for each place. A bridge connects them, and this process
// has an address on it. Names and addresses are derived from the process id, so runs at the same
// time do not collide.
type bridge struct {
	name   string // of the bridge; all other names begin with it
	subnet string // the first three numbers of all addresses
	places int
	counts map[[2]int]int // cuts in force, by their two ends
}

// newBridge creates the network. On an error it leaves nothing behind.
func newBridge(ctx context.Context, places int) (*bridge, error) {
	pid := os.Getpid()
	b := &bridge{
		name:   fmt.Sprintf("dz%d", pid%1_000_000),
		subnet: fmt.Sprintf("10.%d.%d", 128+pid>>8&127, pid&255),
		places: places,
		counts: make(map[[2]int]int),
	}

	if out, err := runIP(ctx, "route", "show", "to", "match", b.subnet+".1"); err != nil {
		return nil, err
	} else if strings.Contains(out, b.subnet) {
		return nil, fmt.Errorf("%s.0/24 is in use here: %s", b.subnet, strings.TrimSpace(out))
	}
	if err := b.makeLinks(ctx); err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *bridge) makeLinks(ctx context.Context) error {
	steps := []string{
		"link add " + b.name + " type bridge",
		"addr add " + b.subnet + ".1/24 dev " + b.name,
		"link set " + b.name + " up",
	}

	for i := range b.places {
		ns, out, in := b.namespaceOf(i), b.plugOf(i), b.name+"i"
		steps = append(steps,
			"netns add "+ns,
			"link add "+out+" type veth peer name "+in,
			"link set "+in+" netns "+ns,
			"link set "+out+" master "+b.name+" up",
			"-n "+ns+" link set "+in+" name eth0",
			"-n "+ns+" addr add "+b.hostOf(i)+"/24 dev eth0",
			"-n "+ns+" link set eth0 up",
			"-n "+ns+" link set lo up",
		)
	}

	for _, s := range steps {
		if _, err := runIP(ctx, strings.Fields(s)...); err != nil {
			return err
		}
	}
	return nil
}

func (b *bridge) namespaceOf(place int) string { return fmt.Sprintf("%s-%d", b.name, place) }
func (b *bridge) plugOf(place int) string      { return fmt.Sprintf("%sv%d", b.name, place) }
func (b *bridge) canCut() bool                 { return true }
func (b *bridge) webOf(place int) string       { return b.hostOf(place) + ":8080" }

func (b *bridge) String() string {
	return fmt.Sprintf("%d network namespaces on the bridge %s, %s.0/24", b.places, b.name, b.subnet)
}

func (b *bridge) hostOf(place int) string {
	if place == tester {
		return b.subnet + ".1"
	}
	return fmt.Sprintf("%s.%d", b.subnet, 10+place)
}

func (b *bridge) commandAt(place int, name string, args ...string) *exec.Cmd {
	// ip replaces itself with the program, so the process id stays the same.
	return exec.Command("ip", append([]string{"netns", "exec", b.namespaceOf(place), name}, args...)...)
}

func (b *bridge) setCut(from, to int, cut bool) error {
	ends, change, verb := [2]int{from, to}, 1, "add"
	if !cut {
		change, verb = -1, "del"
	}
	before := b.counts[ends]
	b.counts[ends] += change
	if before > 0 && b.counts[ends] > 0 {
		return nil
	}
	// The route drops all packets.
	_, err := runIP(context.Background(), "-n", b.namespaceOf(from), "route", verb, "blackhole", b.hostOf(to)+"/32")
	return err
}

func (b *bridge) setPlugged(place int, in bool) error {
	how := "down"
	if in {
		how = "up"
	}
	_, err := runIP(context.Background(), "link", "set", b.plugOf(place), how)
	return err
}

func (b *bridge) close() error {
	var errs []error
	remove := func(args ...string) {
		_, err := runIP(context.Background(), args...)
		errs = append(errs, err)
	}

	for i := range b.places {
		for _, link := range []string{b.plugOf(i), b.name + "i"} {
			if linkExists(link) {
				remove("link", "del", link) // this deletes its other end, too
			}
		}
		if _, err := os.Stat("/run/netns/" + b.namespaceOf(i)); err == nil {
			remove("netns", "del", b.namespaceOf(i))
		}
	}

	if linkExists(b.name) {
		remove("link", "del", b.name)
	}
	return errors.Join(errs...)
}

func linkExists(link string) bool {
	_, err := os.Stat("/sys/class/net/" + link)
	return err == nil
}

// runIP runs the command ip.
func runIP(ctx context.Context, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	out, err := exec.CommandContext(ctx, "ip", args...).CombinedOutput()
	if err != nil {
		err = fmt.Errorf("ip %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return string(out), err
}

// monotonicTime returns the time that other processes get from the monotonic clock, in nanoseconds.
func monotonicTime() (int64, error) {
	var t unix.Timespec
	err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &t)
	return t.Nano(), err
}
