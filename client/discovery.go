package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"path"
	"strings"

	"github.com/ha/doozer/internal/meta/services"
)

// ErrNoInstance means that [Discovery.Pick] has no instance to choose from.
var ErrNoInstance = errors.New("no active instance")

// Instance is one server of a service, as its registered value describes it: an address, or JSON with
// the keys that doc/service-reference.md lists.
type Instance struct {
	Name    string // the name of its file in the service's directory
	Address string // host:port for net.Dial or a URL, or only the host if Port is 0
	Host    string // an IP address without brackets, or a host name in lower case
	Port    int    // 0 if the value has no port

	Priority int // the instances with the lowest priority are active
	Weight   int // its share of the requests among the active instances; 1 by default
	Tags     []string
	Standby  bool // other instances are preferred, so this one should get no requests
	Warning  bool // its health check warns; it gets requests as usual

	// Meta has the further keys of the value's JSON. A value that is no string is there as JSON.
	Meta map[string]string

	Value []byte // the registered value
	Rev   int64
}

// A Discovery follows the servers of a service. It is a [Mirror] of the service's directory, so reads
// come from memory, and keep working during an outage. It is safe for concurrent use. Do not modify the
// lists and maps that it returns.
//
// A change and [Discovery.Pick] take a time that is logarithmic in the number of instances. A list is built
// when the program first asks for it after a change, at the cost of one copy of all instances.
//
// The nodes read the values for it, as they do for DNS. It leaves out a value without a usable address, with
// a warning. It needs a node of release 1.12.0 or later: see [ErrOldNodes].
type Discovery struct{ mirror *CheckedMirror[*serviceState] }

// Discover follows the servers of a service, such as "web" or its directory "/services/web", until Close is
// called. ctx limits only this call. The list is complete when Discover returns, and can be empty.
func (c *Client) Discover(ctx context.Context, service string) (*Discovery, error) {
	glob, err := serviceGlob(service)
	if err != nil {
		return nil, err
	}
	m, err := c.startWatchedMirror(ctx, glob, discoveryOptions(glob))
	if err != nil {
		return nil, err
	}
	return &Discovery{&CheckedMirror[*serviceState]{m}}, nil
}

// SavedDiscovery is [Client.Discover] after [Client.WithCopy], with a client of its own: see [Config.SavedMirror].
func (cfg Config) SavedDiscovery(ctx context.Context, uri, service string, saved SavedCopy) (*Discovery, error) {
	glob, err := serviceGlob(service)
	if err != nil {
		return nil, err
	}
	m, err := cfg.startSavedMirror(ctx, uri, glob, saved, discoveryOptions(glob))
	if err != nil {
		return nil, err
	}
	return &Discovery{&CheckedMirror[*serviceState]{m}}, nil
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

// Active returns the instances that should get requests, in byte order of their names.
func (d *Discovery) Active() []Instance { return d.mirror.Value().activeInstances() }

// Instances returns all instances, including the standbys, in byte order of their names.
func (d *Discovery) Instances() []Instance { return d.mirror.Value().allInstances() }

// Updates returns the result of Instances, and again after each change, as an iterator. A slow loop
// gets only the latest list. Each list is a copy of all instances, so a program that only sends requests
// should use [Discovery.Pick] alone. The iterator ends with an error, as [Mirror.Views] does.
func (d *Discovery) Updates(ctx context.Context) iter.Seq2[[]Instance, error] {
	return func(yield func([]Instance, error) bool) {
		for view, err := range d.mirror.Views(ctx) {
			if err != nil {
				yield(nil, err)
				return
			}
			if !yield(d.mirror.ValueOf(view).allInstances(), nil) {
				return
			}
		}
	}
}

// Problem returns why the lists may be old, or nil: see [Mirror.Problem].
func (d *Discovery) Problem() error { return d.mirror.Problem() }

// Close stops following the service. The last lists can still be read.
func (d *Discovery) Close() { d.mirror.Close() }

// discoveryOptions returns the options of the mirror of a new Discovery.
func discoveryOptions(glob string) mirrorOptions {
	checker := &serviceChecker{prefix: strings.TrimSuffix(glob, "*"), isFirst: true}
	return mirrorOptions{check: MirrorCheck[*serviceState](checker.checkView).untyped, instances: true}
}

// serviceChecker checks the states of one Discovery's mirror. It warns of each unusable value only once.
type serviceChecker struct {
	prefix  string   // the service's directory, with a final slash
	checked fileList // the files of the previous state
	isFirst bool     // no state from a node has been checked yet
}

// checkView is the MirrorCheck of a Discovery. It rejects only a first state in which the service is a file.
func (c *serviceChecker) checkView(ctx context.Context, view *View) (*serviceState, error) {
	m := view.mirror
	if c.isFirst && view.saved.IsZero() {
		c.isFirst = false
		if err := m.client.checkEmptyDir(ctx, path.Dir(m.glob), view); err != nil {
			return nil, err
		}
	}

	for old, f := range pairsThatDiffer(&c.checked, &view.files) {
		if f == nil || f.instance.GetUnusable() == "" {
			continue
		}
		if old == nil || old.instance.GetUnusable() == "" || !bytes.Equal(old.Value, f.Value) {
			m.mistakes.warn("an instance of a service is left out", "path", f.Path, "why", f.instance.GetUnusable())
		}
	}
	c.checked = view.files
	return &serviceState{files: view.files, prefix: c.prefix}, nil
}
