package client

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"path/filepath"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// program makes one call while its node fails.
type program struct {
	t    *testing.T
	name string
	ctx  context.Context
	c    *Client // at the failing node
	cfg  Config  // for a further client, which tries that node first
	uri  string

	other *Client  // at a healthy node
	rival *Session // of that client

	dir, path string // its own directory, and a file there
	rev       int64  // of that file

	call    func() error
	waits   bool          // the call waits for a change
	ownTime time.Duration // that the call takes without a failure
	held    []holding     // must outlast the failure
}

// holding is a session, a lock or a registration.
type holding interface{ Err() error }

// failoverCase prepares a program while its node works, and returns its call.
type failoverCase func(p *program) func() error

func (p *program) queue() string { return p.dir + "/queue" }

func (p *program) keep(h holding, err error) error {
	if err == nil {
		p.held = append(p.held, h)
	}
	return err
}

func (p *program) session() *Session {
	s, err := p.c.NewSession(p.ctx)
	assert.Equal(p.t, nil, p.keep(s, err))
	return s
}

func (p *program) changeFile(ctx context.Context) error {
	return errorOf(p.other.Set(ctx, p.path, p.rev, nil))
}

// waitFor begins a wait now. The call makes a change at a healthy node, and ends with the wait.
func (p *program) waitFor(change func(context.Context) error, wait func() error) func() error {
	p.waits = true
	ended := make(chan error, 1)
	go func() { ended <- wait() }()
	return func() error {
		if len(ended) > 0 {
			return errors.Join(errors.New("the wait has ended before the change"), <-ended)
		}
		return cmp.Or(change(p.ctx), <-ended)
	}
}

func thirdOf[A, B any](_ A, _ B, err error) error { return err }

func firstError[T any](seq iter.Seq2[T, error]) error {
	return errorUntil(seq, func(T) bool { return true })
}

// errorUntil reads a sequence up to a wanted value.
func errorUntil[T any](seq iter.Seq2[T, error], wanted func(T) bool) error {
	for v, err := range seq {
		if err != nil || wanted(v) {
			return err
		}
	}
	return errors.New("the sequence has ended")
}

func countFiles(_ context.Context, v *View) (int, error) { return v.Len(), nil }

func unprepared(call func(*program) error) failoverCase {
	return func(p *program) func() error { return func() error { return call(p) } }
}

// failoverCalls returns a case for each public call. A comma begins the name of a variant.
func failoverCalls() map[string]failoverCase {
	all := clientCases()
	maps.Copy(all, sessionCases())
	maps.Copy(all, waitingCases())
	maps.Copy(all, dialingCases())
	return all
}

func clientCases() map[string]failoverCase {
	type settings struct{ File string }
	healthy := HealthCheck{Run: func(context.Context) error { return nil }}
	return map[string]failoverCase{
		"Client.Access": unprepared(func(p *program) error { return p.c.Access(p.ctx, p.cfg.Secret) }),
		"Client.Commit": unprepared(func(p *program) error {
			return errorOf(p.c.Commit(p.ctx, new(Txn).Set(p.path, p.rev, nil)))
		}),
		"Client.ChangeDrains": unprepared(func(p *program) error {
			return errorOf(p.c.ChangeDrains(p.ctx, proto.DrainRequest{Paths: []string{p.dir + "/later"}, New: true}))
		}),
		"Client.Del":   unprepared(func(p *program) error { return p.c.Del(p.ctx, p.path, p.rev) }),
		"Client.Entry": unprepared(func(p *program) error { return errorOf(p.c.Entry(p.ctx, p.dir, 0)) }),
		"Client.FindExposure": unprepared(func(p *program) error {
			return errorOf(p.c.FindExposure(p.ctx, p.dir, maps.All(map[string]string{p.path: p.path + "2"})))
		}),
		"Client.Get":        unprepared(func(p *program) error { return thirdOf(p.c.Get(p.ctx, p.path)) }),
		"Client.GetFile":    unprepared(func(p *program) error { return thirdOf(p.c.GetFile(p.ctx, p.path)) }),
		"Client.Getdir":     unprepared(func(p *program) error { return firstError(p.c.Getdir(p.ctx, p.dir)) }),
		"Client.LastChange": unprepared(func(p *program) error { return errorOf(p.c.LastChange(p.ctx, p.path)) }),
		"Client.Log": unprepared(func(p *program) error {
			return errorOf(p.c.Log(p.ctx, p.path, proto.LogFilter{}))
		}),
		"Client.Mirror":     unprepared(func(p *program) error { return errorOf(p.c.Mirror(p.ctx, p.path)) }),
		"Client.NewSession": unprepared(func(p *program) error { return p.keep(p.c.NewSession(p.ctx)) }),
		"Client.Nop":        unprepared(func(p *program) error { return p.c.Nop(p.ctx) }),
		"Client.PastChanges": unprepared(func(p *program) error {
			return firstError(p.c.PastChanges(p.ctx, p.path, p.rev, p.rev))
		}),
		"Client.Predecessor": unprepared(func(p *program) error { return errorOf(p.c.Predecessor(p.ctx, p.dir, "a", nil)) }),
		"Client.Register":    unprepared(func(p *program) error { return p.keep(p.c.Register(p.ctx, p.dir, "a", nil)) }),
		"Client.RegisterChecked": unprepared(func(p *program) error {
			return p.keep(p.c.RegisterChecked(p.ctx, p.dir, "a", nil, healthy))
		}),
		"Client.Rev": unprepared(func(p *program) error { return errorOf(p.c.Rev(p.ctx)) }),
		"Client.RevAt": unprepared(func(p *program) error {
			return errorOf(p.c.RevAt(p.ctx, time.Now().Add(-50*time.Millisecond)))
		}),
		"Client.CommitAndCount": unprepared(func(p *program) error {
			_, deleted, err := p.c.CommitAndCount(p.ctx, new(Txn).Del(p.path, Clobber))
			if err == nil && deleted != 1 {
				return errors.New("the deletion was not counted once")
			}
			return err
		}),
		"Client.ReadAll": unprepared(func(p *program) error {
			results := p.c.ReadAll(p.ctx, []Read{{Path: p.path}, {Search: Search{Glob: p.dir + "/*"}}, {Path: p.path}})
			return errors.Join(results[0].Err, results[1].Err, results[2].Err)
		}),
		"Client.Search": unprepared(func(p *program) error {
			return errorOf(p.c.Search(p.ctx, Search{Glob: p.dir + "/*"}))
		}),
		"Client.Self":     unprepared(func(p *program) error { return errorOf(p.c.Self(p.ctx)) }),
		"Client.Discover": unprepared(func(p *program) error { return errorOf(p.c.Discover(p.ctx, p.dir)) }),
		"Discovery.Updates": func(p *program) func() error {
			d := require.Value(p.c.Discover(p.ctx, p.dir))(p.t)
			return func() error { return firstError(d.Updates(p.ctx)) }
		},
		"Client.Services": unprepared(func(p *program) error { return firstError(p.c.Services(p.ctx, p.dir)) }),
		"Client.Set":      unprepared(func(p *program) error { return errorOf(p.c.Set(p.ctx, p.path, p.rev, nil)) }),
		"Client.SetEphemeral": unprepared(func(p *program) error {
			return errorOf(p.c.SetEphemeral(p.ctx, p.queue(), Missing, nil, p.rival.Name()))
		}),
		"Client.SetFor": unprepared(func(p *program) error {
			return errorOf(p.c.SetFor(p.ctx, p.path, p.rev, nil, time.Hour))
		}),
		"Client.Settle": unprepared(func(p *program) error { return errorOf(p.c.Settle(p.ctx, p.path, p.rev, nil)) }),
		"Client.SettleCommit": unprepared(func(p *program) error {
			return errorOf(p.c.SettleCommit(p.ctx, new(Txn).Set(p.path, p.rev, nil), p.path))
		}),
		"Client.Stat":      unprepared(func(p *program) error { return thirdOf(p.c.Stat(p.ctx, p.path)) }),
		"Client.Status":    unprepared(func(p *program) error { return errorOf(p.c.Status(p.ctx)) }),
		"Client.TimeLeft":  unprepared(func(p *program) error { return thirdOf(p.c.TimeLeft(p.ctx, p.path)) }),
		"Client.Walk":      unprepared(func(p *program) error { return firstError(p.c.Walk(p.ctx, p.path)) }),
		"Client.WalkInfo":  unprepared(func(p *program) error { return firstError(p.c.WalkInfo(p.ctx, p.path)) }),
		"Election.Leader":  unprepared(func(p *program) error { return errorOf(p.c.Election(p.dir).Leader(p.ctx)) }),
		"Election.Observe": unprepared(func(p *program) error { return firstError(p.c.Election(p.dir).Observe(p.ctx)) }),
		"Follow": unprepared(func(p *program) error {
			return firstError(Follow(p.ctx, p.c, p.dir, settings{}))
		}),
		"Load": unprepared(func(p *program) error { return errorOf(Load(p.ctx, p.c, p.dir, settings{})) }),
		"NewCheckedMirror": unprepared(func(p *program) error {
			return errorOf(NewCheckedMirror(p.ctx, p.c, p.path, countFiles))
		}),
		"Client.Clients": func(p *program) func() error {
			assert.Equal(p.t, nil, p.c.Access(p.ctx, lanSecret))
			p.ownTime = 2 * time.Second // it waits that long for the failed node
			return func() error { return errorOf(p.c.Clients(p.ctx)) }
		},
		"Client.Rules": unprepared(func(p *program) error {
			return errorOf(p.c.Rules(p.ctx))
		}),
		"Client.Watchers": func(p *program) func() error {
			p.ownTime = 2 * time.Second // it waits that long for the failed node
			return func() error { return errorOf(p.c.Watchers(p.ctx, &proto.WatchersQuery{Paths: []string{p.path}})) }
		},
		"Election.Run": unprepared(func(p *program) error {
			done := errors.New("done")
			err := p.c.Election(p.queue()).Run(p.ctx, nil, func(context.Context, *Leadership) error { return done })
			if errors.Is(err, done) {
				return nil
			}
			return err
		}),
	}
}

func sessionCases() map[string]failoverCase {
	inSession := func(call func(*program, *Session) error) failoverCase {
		return func(p *program) func() error {
			s := p.session()
			return func() error { return call(p, s) }
		}
	}
	asLeader := func(call func(*program, *Leadership) error) failoverCase {
		return func(p *program) func() error {
			l, err := p.c.Election(p.queue()).Campaign(p.ctx, p.session(), nil)
			assert.Equal(p.t, nil, p.keep(l, err))
			return func() error { return call(p, l) }
		}
	}
	registered := func(call func(*program, *Registration) error) failoverCase {
		return func(p *program) func() error {
			r, err := p.c.Register(p.ctx, p.dir, "a", nil)
			assert.Equal(p.t, nil, err)
			return func() error { return call(p, r) }
		}
	}
	return map[string]failoverCase{
		"Barrier.Hold": inSession(func(p *program, s *Session) error {
			return errorOf(p.c.Barrier(p.queue()).Hold(p.ctx, s))
		}),
		"Election.Campaign": inSession(func(p *program, s *Session) error {
			return p.keep(p.c.Election(p.queue()).Campaign(p.ctx, s, nil))
		}),
		"Session.Close":       inSession(func(p *program, s *Session) error { return s.Close(p.ctx) }),
		"Session.DelayExpiry": inSession(func(p *program, s *Session) error { return s.DelayExpiry(p.ctx, time.Second) }),
		"Session.Lock":        inSession(func(p *program, s *Session) error { return p.keep(s.Lock(p.ctx, p.queue())) }),
		"Session.TryLock":     inSession(func(p *program, s *Session) error { return p.keep(s.TryLock(p.ctx, p.queue())) }),
		"Session.Semaphore": inSession(func(p *program, s *Session) error {
			return p.keep(s.Semaphore(p.ctx, p.queue(), 2))
		}),
		"Session.TrySemaphore": inSession(func(p *program, s *Session) error {
			return p.keep(s.TrySemaphore(p.ctx, p.queue(), 2))
		}),
		"Session.Set": inSession(func(p *program, s *Session) error {
			return errorOf(s.Set(p.ctx, p.queue(), Missing, nil))
		}),
		"Session.Settle": inSession(func(p *program, s *Session) error {
			return errorOf(s.Settle(p.ctx, p.queue(), Missing, nil))
		}),
		"Lock.Unlock":        asLeader(func(p *program, l *Leadership) error { return l.Unlock(p.ctx) }),
		"Leadership.Resign":  asLeader(func(p *program, l *Leadership) error { return l.Resign(p.ctx) }),
		"Session.Lock, held": asLeader(func(p *program, l *Leadership) error { return l.Err() }),
		"Registration.Close": registered(func(p *program, r *Registration) error { return r.Close(p.ctx) }),
		"Registration.CloseWithNote": registered(func(p *program, r *Registration) error {
			return r.CloseWithNote(p.ctx, []byte("note"))
		}),
		"Registration.Drain": registered(func(p *program, r *Registration) error { return r.Drain(p.ctx, 0) }),
		"Client.Checkin, new": func(p *program) func() error {
			return func() error { return p.c.Checkin(p.ctx, "new", Missing) }
		},
		"Client.Checkin": func(p *program) func() error {
			p.waits, p.ownTime = true, proto.Lease(nil)/2
			return func() error { return p.c.Checkin(p.ctx, p.rival.Name(), Clobber) }
		},
	}
}

func waitingCases() map[string]failoverCase {
	watching := func(open func(*Client, context.Context, string, int64) (*Watch, error)) failoverCase {
		return func(p *program) func() error {
			w, err := open(p.c, p.ctx, p.path, p.rev+1)
			assert.Equal(p.t, nil, err)
			return p.waitFor(p.changeFile, func() error {
				for {
					if ev, err := w.Next(); err != nil || ev.Path == p.path {
						return err
					}
				}
			})
		}
	}
	mirroring := func(wait func(p *program, m *Mirror, rev int64) error) failoverCase {
		return func(p *program) func() error {
			m, err := p.c.Mirror(p.ctx, p.path)
			assert.Equal(p.t, nil, err)
			return p.waitFor(p.changeFile, func() error { return wait(p, m, m.View().Rev()) })
		}
	}
	return map[string]failoverCase{
		"Client.Watch":           watching((*Client).Watch),
		"Client.WatchPrevious":   watching((*Client).WatchPrevious),
		"Client.WatchSameRights": watching((*Client).WatchSameRights),
		"Client.Wait": func(p *program) func() error {
			return p.waitFor(p.changeFile, func() error { return errorOf(p.c.Wait(p.ctx, p.path, p.rev+1)) })
		},
		"Mirror.Next": mirroring(func(p *program, m *Mirror, rev int64) error { return errorOf(m.Next(p.ctx, rev)) }),
		"Mirror.Views": mirroring(func(p *program, m *Mirror, rev int64) error {
			return errorUntil(m.Views(p.ctx), func(v *View) bool { return v.Rev() > rev })
		}),
		"Mirror.Changes": mirroring(func(p *program, m *Mirror, rev int64) error {
			return errorUntil(m.Changes(p.ctx), func(Change) bool { return m.View().Rev() > rev })
		}),
		"Mirror.Await": func(p *program) func() error {
			m, err := p.c.Mirror(p.ctx, p.path)
			assert.Equal(p.t, nil, err)
			p.waits = true
			return func() error {
				rev, err := p.other.Set(p.ctx, p.path, p.rev, nil)
				return cmp.Or(err, errorOf(m.Await(p.ctx, rev)))
			}
		},
		"Barrier.Wait": func(p *program) func() error {
			release, err := p.other.Barrier(p.queue()).Hold(p.ctx, p.rival)
			assert.Equal(p.t, nil, err)
			return p.waitFor(release, func() error { return p.c.Barrier(p.queue()).Wait(p.ctx) })
		},
		"Session.Semaphore, waiting": func(p *program) func() error {
			l, err := p.rival.Semaphore(p.ctx, p.queue(), 2)
			assert.Equal(p.t, nil, err)
			assert.Equal(p.t, nil, errorOf(p.rival.Semaphore(p.ctx, p.queue(), 2)))
			s := p.session()
			return p.waitFor(l.Unlock, func() error { return p.keep(s.Semaphore(p.ctx, p.queue(), 2)) })
		},
		"Session.Lock, waiting": func(p *program) func() error {
			l, err := p.rival.Lock(p.ctx, p.queue())
			assert.Equal(p.t, nil, err)
			s := p.session()
			return p.waitFor(l.Unlock, func() error { return p.keep(s.Lock(p.ctx, p.queue())) })
		},
	}
}

func dialingCases() map[string]failoverCase {
	saved := func(p *program) SavedCopy { return SavedCopy{File: filepath.Join(p.t.TempDir(), "copy")} }
	return map[string]failoverCase{
		"Config.Dial": unprepared(func(p *program) error {
			c, err := p.cfg.Dial(p.ctx, p.uri)
			if err != nil {
				return err
			}
			defer c.Close()
			return errorOf(c.Set(p.ctx, p.path, p.rev, nil))
		}),
		"Config.SavedDiscovery": unprepared(func(p *program) error {
			d, err := p.cfg.SavedDiscovery(p.ctx, p.uri, p.dir, saved(p))
			if err == nil {
				d.Close()
			}
			return err
		}),
		"Config.SavedMirror": unprepared(func(p *program) error {
			m, err := p.cfg.SavedMirror(p.ctx, p.uri, p.path, saved(p))
			if err == nil {
				m.Close()
			}
			return err
		}),
		"NewSavedCheckedMirror": unprepared(func(p *program) error {
			m, err := NewSavedCheckedMirror(p.ctx, p.cfg, p.uri, p.path, saved(p), countFiles)
			if err == nil {
				m.Close()
			}
			return err
		}),
		"Registration.AwaitChange, after RegisterInBackground": unprepared(func(p *program) error {
			r, err := p.cfg.RegisterInBackground(p.uri, p.dir, "a", nil, HealthCheck{})
			if err != nil {
				return err
			}
			return cmp.Or(errorOf(r.AwaitChange(p.ctx, SessionInDoubt)), r.Err(), r.Close(p.ctx))
		}),
	}
}
