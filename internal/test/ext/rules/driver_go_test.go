package rules

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"path"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// goDriver uses the Go library.
type goDriver struct {
	ctx   context.Context
	t     *testing.T
	login login
	db    *client.Client
}

func newGoDriver(ctx context.Context, t *testing.T, l login) driver {
	d := &goDriver{ctx: ctx, t: t, login: l}
	d.db = require.Value(d.dial(0))(t)
	return d
}

// dial returns a client that stays at the login's node.
func (d *goDriver) dial(lease time.Duration) (*client.Client, error) {
	cfg := client.Config{Secret: d.login.Secret, Pinned: true, SessionLease: lease, Log: slog.New(slog.DiscardHandler)}
	db, err := cfg.Dial(d.ctx, d.login.Addr)
	if err == nil {
		d.t.Cleanup(func() { db.Close() })
	}
	return db, err
}

// fromGo turns an error of the library into a refusal.
func fromGo(err error) error {
	if errors.Is(err, client.ErrReplaced) {
		return &refusal{replaced, err.Error()}
	}
	if e, ok := errors.AsType[*client.Error](err); ok {
		return &refusal{cmp.Or(string(e.Reason), e.Code.String()), err.Error()}
	}
	return err
}

func toTxn(steps []step) *client.Txn {
	txn := new(client.Txn)
	for _, s := range steps {
		switch s.Op {
		case "set":
			txn.Set(s.Path, s.Rev, []byte(s.Value))
		case "del":
			txn.Del(s.Path, s.Rev)
		default:
			txn.Check(s.Path, s.Rev)
		}
	}
	return txn
}

func (d *goDriver) write(w write) (err error) {
	ctx, first := d.ctx, w.Steps[0]
	if w.Now {
		ctx = client.WithHolder(ctx, client.HolderStopped)
	}
	switch {
	case w.Form == asTxn:
		_, err = d.db.Commit(ctx, toTxn(w.Steps))
	case w.Form == asDir:
		_, err = d.db.Commit(ctx, new(client.Txn).DelRange(client.Range{Dir: first.Path}, first.Rev))
	case w.Form == withTTL:
		_, err = d.db.SetFor(ctx, first.Path, first.Rev, []byte(first.Value), time.Hour)
	case first.Op == "set":
		_, err = d.db.Set(ctx, first.Path, first.Rev, []byte(first.Value))
	default:
		err = d.db.Del(ctx, first.Path, first.Rev)
	}
	return fromGo(err)
}

func (d *goDriver) walk(path string) (paths []string, err error) {
	for f, err := range d.db.Walk(d.ctx, path) {
		if err != nil {
			return nil, fromGo(err)
		}
		paths = append(paths, f.Path)
	}
	return paths, nil
}

func (d *goDriver) watch(path string, from int64) (func() (event, error), error) {
	w, err := d.db.Watch(d.ctx, path, from)
	return func() (event, error) {
		ev, err := w.Next()
		return newEvent(ev.Del, ev.Path, ev.Rev), fromGo(err)
	}, fromGo(err)
}

func (d *goDriver) mirror(path string) (func() ([]string, error), error) {
	m, err := d.db.Mirror(d.ctx, path)
	return func() (paths []string, err error) {
		for f := range m.All() {
			paths = append(paths, f.Path)
		}
		return paths, fromGo(m.Err())
	}, fromGo(err)
}

func (d *goDriver) lock(path string, lease time.Duration) (_ holder, err error) {
	h, db := &goHolder{ctx: d.ctx}, d.db
	if lease != 0 {
		db, err = d.dial(lease)
	}
	if err == nil {
		h.session, err = db.NewSession(d.ctx)
	}
	if err == nil {
		h.lock, err = h.session.Lock(d.ctx, path)
	}
	return h, fromGo(err)
}

type goHolder struct {
	ctx     context.Context
	session *client.Session
	lock    *client.Lock
}

func (h *goHolder) release() error         { return fromGo(h.lock.Unlock(h.ctx)) }
func (h *goHolder) endSession() error      { return fromGo(h.session.Close(h.ctx)) }
func (h *goHolder) hasLost() (bool, error) { return h.lock.Err() != nil, nil }

func (d *goDriver) register(r registration) (_ server, err error) {
	s := &goServer{ctx: d.ctx}
	service, name := path.Dir(r.Path), path.Base(r.Path)
	if r.HealthFile == "" {
		s.registration, err = d.db.Register(d.ctx, service, name, []byte(r.Value))
	} else {
		check := client.HealthCheck{Run: func(context.Context) error { return r.check() }, Interval: checkInterval, Failures: 1}
		s.registration, err = d.db.RegisterChecked(d.ctx, service, name, []byte(r.Value), check)
	}
	return s, fromGo(err)
}

type goServer struct {
	ctx          context.Context
	registration *client.Registration
}

func (s *goServer) tend() error { return fromGo(s.registration.Err()) }
func (s *goServer) stop() error { return fromGo(s.registration.Close(s.ctx)) }

func (d *goDriver) drain(q proto.DrainRequest) error {
	_, err := d.db.ChangeDrains(d.ctx, q)
	return fromGo(err)
}

func (d *goDriver) discover(service string) (func() ([]instance, error), error) {
	found, err := d.db.Discover(d.ctx, service)
	return func() (all []instance, err error) {
		for _, in := range found.Instances() {
			all = append(all, instance{in.Name, in.Address, in.Host, in.Port, in.Priority, in.Weight, in.Tags, in.Standby})
		}
		return all, nil
	}, fromGo(err)
}
