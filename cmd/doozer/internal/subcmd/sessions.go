package subcmd

import (
	"context"
	"errors"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// SessionSet holds the sessions in a directory such as ctl.Sessions. It reads them with the options in
// At.
type SessionSet struct {
	c      *client.Client
	dir    string
	At     []client.ReadOption
	Known  map[string]*client.File // by name; nil: there is no such session
	Listed bool                    // Known is complete; false if the user may not list sessions
}

// SessionsIn reads the sessions in a directory, if the user may list them.
func (inv *Invocation) SessionsIn(ctx context.Context, dir string, at []client.ReadOption) (*SessionSet, error) {
	l := &SessionSet{c: inv.Client, dir: dir, At: at, Known: make(map[string]*client.File)}
	if has, err := own.Rights(ctx, inv.Client); err != nil || has == proto.RightsRules {
		return l, err
	}
	l.Listed = true
	for f, err := range inv.Client.Walk(ctx, dir+"/*", at...) {
		if err != nil {
			return nil, err
		}
		l.Known[strings.TrimPrefix(f.Path, dir+"/")] = &f
	}
	return l, nil
}

// Has reports whether a session is in the set. The name can be any text.
func (l *SessionSet) Has(ctx context.Context, name string) (bool, error) {
	path := l.dir + "/" + name
	if s, known := l.Known[name]; known || l.Listed || strings.Contains(name, "/") || store.CheckPath(path) != nil {
		return s != nil, nil
	}

	switch text, rev, err := l.c.Get(ctx, path, l.At...); {
	case errors.Is(err, client.ErrPermission), errors.Is(err, client.ErrIsDir), err == nil && rev == client.Missing:
		l.Known[name] = nil
	case err != nil:
		return false, err
	default:
		l.Known[name] = &client.File{Path: path, Value: text, Rev: rev}
	}
	return l.Known[name] != nil, nil
}
