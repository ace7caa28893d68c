package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"iter"
	"os"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/journal"
	"github.com/ha/doozer/proto/access"
	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/store"
)

// target is the cluster that a verb connects to.
type target struct {
	addr string
	tls  client.Files
}

func (t *target) addFlags(fs *flag.FlagSet) {
	fs.StringVar(&t.addr, "a", cli.ClusterAddr(),
		"the `address` of a node (default: DOOZER_URI, or else 127.0.0.1:8046)")
	fs.Lookup("a").DefValue = "" // it may have a secret in it
	t.tls.Flags(fs)
}

// clientConfig returns the settings of the client. Those in the address take precedence.
func (t *target) clientConfig() client.Config {
	return client.Config{
		TLS:       cmp.Or(t.tls, secure.FromEnv(os.Getenv)),
		Secret:    access.Presented(os.Getenv),
		OldSecret: access.PresentedBefore(os.Getenv),
	}
}

// headOf asks a node for its cluster, and returns the head of a snapshot at a revision. heard is a
// time at which the revision was known; the read happens after it.
func headOf(ctx context.Context, c *client.Client, rev int64, heard time.Time) (*journal.Head, error) {
	files := make(map[string]string)
	for _, path := range []string{ctl.Name, ctl.ID, ctl.Format} {
		value, _, err := c.Get(ctx, path, client.At(rev))
		if err != nil {
			return nil, err
		}
		files[path] = string(value)
	}

	_, next := ctl.FormatNumbers(files[ctl.Format])
	return &journal.Head{
		Version: journal.VersionFor(next),
		Cluster: files[ctl.Name],
		Id:      files[ctl.ID],
		Rev:     rev,
		Time:    heard.UnixNano(),
	}, nil
}

// filesAt yields all files of a cluster as of a revision.
func filesAt(ctx context.Context, c *client.Client, rev int64) iter.Seq2[store.File, error] {
	return func(yield func(store.File, error) bool) {
		for f, err := range c.Walk(ctx, all, client.At(rev)) {
			if !yield(store.File{
				Path:    f.Path,
				Value:   f.Value,
				Rev:     f.Rev,
				Fields:  f.Fields,
				Created: f.Created,
				Writes:  f.Writes,
			}, err) {
				return
			}
		}
	}
}

// seesPart reports whether the client's user may read only a part of the tree. Such a user may not
// list the sessions.
func seesPart(ctx context.Context, c *client.Client) bool {
	for _, err := range c.Walk(ctx, ctl.Sessions+"/*", client.Local()) {
		return errors.Is(err, client.ErrPermission)
	}
	return false
}

// sawPart is the warning for a copy of a part of the tree.
const sawPart = "this user may read only a part of the tree, and nothing else is saved: set DOOZER_ROSECRET instead of DOOZER_USER, or be an administrator"
