package rules

import (
	"maps"
	"slices"
	"sync"

	"github.com/ha/doozer/proto"
)

// The drivers for TCP and HTTP stand for programs without a library. This file has what they share. They send
// each request once, and never renew a session.

// A port has the requests on which the shared parts build. Files come with the fields of an instance.
type port interface {
	list(path string) (files []rawEvent, rev int64, err error)
	follow(path string, from int64) (next func() (rawEvent, error), err error)
	beginSession() (name string, err error)
	endOwnSession(name string) error
	putInstance(path, session string, r proto.Registration) (proto.RegistrationState, error)
}

// rawEvent is a file or a change.
type rawEvent struct {
	event
	Instance *proto.Instance `json:"instance"`
}

// rawDriver implements a part of driver.
type rawDriver struct{ port }

func (d rawDriver) walk(path string) (paths []string, err error) {
	files, _, err := d.list(path)
	for _, f := range files {
		paths = append(paths, f.Path)
	}
	return paths, err
}

func (d rawDriver) watch(path string, from int64) (func() (event, error), error) {
	next, err := d.follow(path, from)
	return func() (event, error) {
		ev, err := next()
		return ev.event, err
	}, err
}

// copyFiles lists the files, and follows their changes. The result returns the present files.
func (d rawDriver) copyFiles(path string) (func() (map[string]rawEvent, error), error) {
	first, rev, err := d.list(path)
	if err != nil {
		return nil, err
	}
	next, err := d.follow(path, rev+1)
	if err != nil {
		return nil, err
	}

	var mu sync.Mutex
	var ended error
	files := make(map[string]rawEvent)
	for _, f := range first {
		files[f.Path] = f
	}
	go func() {
		for err := error(nil); err == nil; {
			var ev rawEvent
			ev, err = next()
			mu.Lock()
			if ended = err; ev.Op == "set" {
				files[ev.Path] = ev
			} else {
				delete(files, ev.Path)
			}
			mu.Unlock()
		}
	}()
	return func() (map[string]rawEvent, error) {
		mu.Lock()
		defer mu.Unlock()
		return maps.Clone(files), ended
	}, nil
}

func (d rawDriver) mirror(path string) (func() ([]string, error), error) {
	present, err := d.copyFiles(path)
	return func() ([]string, error) {
		files, err := present()
		return slices.Sorted(maps.Keys(files)), err
	}, err
}

func (d rawDriver) register(r registration) (_ server, err error) {
	s := &rawServer{port: d.port, registration: r}
	if s.session, err = d.beginSession(); err != nil {
		return nil, err
	}
	return s, s.tend()
}

type rawServer struct {
	port
	registration
	session string
	since   int64
}

func (s *rawServer) tend() error {
	q := proto.Registration{Value: []byte(s.Value), Since: s.since}
	if s.HealthFile != "" {
		q.Check = proto.CheckPassing
		if err := s.check(); err != nil {
			q.Check, q.Output = proto.CheckFailing, err.Error()
		}
	}
	state, err := s.putInstance(s.Path, s.session, q)
	if codeOf(err) == notFound {
		if s.session, err = s.beginSession(); err == nil {
			state, err = s.putInstance(s.Path, s.session, q)
		}
	}
	s.since = max(s.since, state.Rev)
	return err
}

func (s *rawServer) stop() error { return s.endOwnSession(s.session) }

// rawHolder is a holder without a library.
type rawHolder struct {
	port
	session string
	unlock  func() error
}

func (h rawHolder) release() error       { return h.unlock() }
func (h rawHolder) endSession() error    { return h.endOwnSession(h.session) }
func (rawHolder) hasLost() (bool, error) { return false, errUnable }
