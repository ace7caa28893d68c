package client

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"math"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/meta/services"
)

// ErrNoInstance means that [Discovery.Pick] has no instance to choose from.
var ErrNoInstance = errors.New("no active instance")

// Instance is one server of a service, as its registered value describes it: an address, or JSON with
// the keys that doc/services.md lists.
type Instance struct {
	Name    string // the name of its file in the service's directory
	Address string // host:port for net.Dial or a URL, or only the host if Port is 0
	Host    string // an IP address without brackets, or a host name in lower case
	Port    int    // 0 if the value has no port

	Priority int // the instances with the lowest priority are active
	Weight   int // its share of the requests among the active instances; 1 by default
	Tags     []string
	Standby  bool // other instances are preferred, so this one should get no requests

	Value []byte // the registered value, for keys of your own
	Rev   int64
}

// A Discovery follows the servers of a service. It is a [Mirror] of the service's directory, so reads
// come from memory, and keep working during an outage. It is safe for concurrent use. Do not modify the
// lists that it returns.
//
// The nodes read the values for it, as they do for DNS. It leaves out a value without a usable address, with
// a warning. It needs a node of release 1.12.0 or later: see [ErrOldNodes].
type Discovery struct{ mirror *CheckedMirror[instanceLists] }

// instanceLists are the instances of one state of a service.
type instanceLists struct {
	all, active []Instance
	// Each active instance has as many tickets as its share. Those of active[i] are the numbers from
	// bounds[i] to bounds[i+1]-1.
	bounds []int64
}

// Discover follows the servers of a service, such as "web" or its directory "/services/web", until Close is
// called. ctx limits only this call. The list is complete when Discover returns, and can be empty.
func (c *Client) Discover(ctx context.Context, service string) (*Discovery, error) {
	glob, err := serviceGlob(service)
	if err != nil {
		return nil, err
	}
	m, err := c.startWatchedMirror(ctx, glob, discoveryOptions())
	if err != nil {
		return nil, err
	}
	return &Discovery{&CheckedMirror[instanceLists]{m}}, nil
}

// SavedDiscovery is [Client.Discover] after [Client.WithCopy], with a client of its own: see [Config.SavedMirror].
func (cfg Config) SavedDiscovery(ctx context.Context, uri, service string, saved SavedCopy) (*Discovery, error) {
	glob, err := serviceGlob(service)
	if err != nil {
		return nil, err
	}
	m, err := cfg.startSavedMirror(ctx, uri, glob, saved, discoveryOptions())
	if err != nil {
		return nil, err
	}
	return &Discovery{&CheckedMirror[instanceLists]{m}}, nil
}

// serviceGlob returns the glob of a service's instances.
func serviceGlob(service string) (string, error) {
	if service == "" || hasWildcard(service) {
		return "", fmt.Errorf("discover %q: %w: name a service, such as web or /services/web", service, ErrBadPath)
	}
	return services.Dir(service) + "/*", nil
}

// Pick returns one of the active instances at random, in proportion to their weights. Call it for each
// request: its cost is logarithmic in the number of instances. To retry a request at another server, pass
// the instances that have failed. The error is [ErrNoInstance] if no active instance is left.
func (d *Discovery) Pick(except ...Instance) (Instance, error) {
	in, ok := d.mirror.Value().pick(rand.Int64N, except)
	if ok {
		return in, nil
	}
	err := fmt.Errorf("pick %s: %w", path.Dir(d.mirror.glob), ErrNoInstance)
	if problem := d.Problem(); problem != nil {
		err = fmt.Errorf("%w (%v)", err, problem)
	}
	return Instance{}, err
}

// pick returns the active instance that has a drawn ticket. draw returns a number from 0 to n-1. The
// tickets of the instances in except take no part.
func (l instanceLists) pick(draw func(n int64) int64, except []Instance) (Instance, bool) {
	if len(l.active) == 0 {
		return Instance{}, false
	}
	var skipped []int
	byName := func(in Instance, name string) int { return strings.Compare(in.Name, name) }
	for _, in := range except {
		if i, isActive := slices.BinarySearchFunc(l.active, in.Name, byName); isActive {
			skipped = append(skipped, i)
		}
	}
	slices.Sort(skipped)
	skipped = slices.Compact(skipped)

	tickets := l.bounds[len(l.active)]
	for _, i := range skipped {
		tickets -= l.bounds[i+1] - l.bounds[i]
	}
	if tickets == 0 {
		return Instance{}, false
	}
	ticket := draw(tickets)
	for _, i := range skipped {
		if ticket >= l.bounds[i] {
			ticket += l.bounds[i+1] - l.bounds[i]
		}
	}
	next, _ := slices.BinarySearch(l.bounds, ticket+1)
	return l.active[next-1], true
}

// Active returns the instances that should get requests, in byte order of their names.
func (d *Discovery) Active() []Instance { return d.mirror.Value().active }

// Instances returns all instances, including the standbys, in byte order of their names.
func (d *Discovery) Instances() []Instance { return d.mirror.Value().all }

// Updates returns the result of Instances, and again after each change, as an iterator. A slow loop
// gets only the latest list. The iterator ends with an error, as [Mirror.Views] does.
func (d *Discovery) Updates(ctx context.Context) iter.Seq2[[]Instance, error] {
	return func(yield func([]Instance, error) bool) {
		for view, err := range d.mirror.Views(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(d.mirror.ValueOf(view).all, nil) {
				return
			}
		}
	}
}

// Problem returns why the lists may be old, or nil: see [Mirror.Problem].
func (d *Discovery) Problem() error { return d.mirror.Problem() }

// Close stops following the service. The last lists can still be read.
func (d *Discovery) Close() { d.mirror.Close() }

// discoveryOptions returns the options of a new Discovery's mirror.
func discoveryOptions() mirrorOptions {
	check := MirrorCheck[instanceLists]((&instanceLister{isFirst: true}).listView)
	return mirrorOptions{check: check.untyped, instances: true}
}

// instanceLister lists the instances in the states of one mirror. It warns of each unusable value only once.
type instanceLister struct {
	unusable map[string]string // the unusable values of the previous state, by path
	isFirst  bool              // no state from a node has been listed yet
}

// listView is the MirrorCheck of a Discovery. It rejects only a first state in which the service is a file.
func (p *instanceLister) listView(ctx context.Context, view *View) (instanceLists, error) {
	m := view.mirror
	if p.isFirst && view.saved.IsZero() {
		p.isFirst = false
		if err := m.client.checkEmptyDir(ctx, path.Dir(m.glob), view); err != nil {
			return instanceLists{}, err
		}
	}

	unusable := make(map[string]string)
	for f := range view.All() {
		if why := f.instance.GetUnusable(); why != "" {
			unusable[f.Path] = string(f.Value)
			if known, ok := p.unusable[f.Path]; !ok || known != string(f.Value) {
				m.mistakes.warn("an instance of a service is left out", "path", f.Path, "why", why)
			}
		}
	}
	p.unusable = unusable
	return listInstances(view), nil
}

// listInstances lists the usable instances of a view. Those of the lowest rank are active.
func listInstances(view *View) (lists instanceLists) {
	best, usable := int32(math.MaxInt32), 0
	for f := range view.All() {
		if f.instance.GetAddress() != "" {
			best, usable = min(best, f.instance.GetRank()), usable+1
		}
	}
	if usable == 0 {
		return lists
	}
	lists = instanceLists{make([]Instance, 0, usable), make([]Instance, 0, usable), make([]int64, 1, usable+1)}
	for f := range view.All() {
		fields := f.instance
		if fields.GetAddress() == "" {
			continue
		}
		in := Instance{
			Name: path.Base(f.Path), Address: fields.GetAddress(), Host: fields.GetHost(), Port: int(fields.GetPort()),
			Priority: int(fields.GetPriority()), Weight: int(fields.GetWeight()), Tags: fields.GetTags(),
			Standby: fields.GetRank() > best, Value: f.Value, Rev: f.Rev,
		}
		if lists.all = append(lists.all, in); !in.Standby {
			lists.bounds = append(lists.bounds, lists.bounds[len(lists.active)]+int64(fields.GetShare()))
			lists.active = append(lists.active, in)
		}
	}
	lists.all, lists.active = slices.Clip(lists.all), slices.Clip(lists.active) // callers may append
	return lists
}
