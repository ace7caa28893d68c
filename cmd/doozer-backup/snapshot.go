package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

// The help of the flag -partial, for the verbs that make a copy and for those that check one.
const (
	savePartialHelp   = "save what this login may read, even if that is not the whole tree"
	acceptPartialHelp = "accept a copy that was saved with -partial"
)

func snapshotVerb() verb {
	return verb{
		name: "snapshot", args: "-o SNAP", brief: "save a snapshot of the whole tree",
		help: `Writes the whole tree, at one revision, to a file. "doozerd -restore-journal"
bootstraps a new cluster from it.

    $ doozer-backup snapshot -o tree.snap
    $ doozer-backup snapshot -local -a 'doozer:?ca=host2&ca=host3' -o tree.snap

- -local reads the listed node with the highest revision, and refuses nodes of
  different clusters. The latest acknowledged writes can be missing.
- Exit status 127: the login may not read all files, and -partial is not given.
`,
		setup: func(fs *flag.FlagSet) action {
			var from target
			var to destination
			from.addFlags(fs)
			to.addFlags(fs)
			local := fs.Bool("local", false, "save one node's state, without quorum")
			partial := fs.Bool("partial", false, savePartialHelp)
			return from.withCluster(func(ctx context.Context, e *env, _ []string) error {
				return e.saveCluster(ctx, &from, &to, *local, *partial)
			})
		},
	}
}

// saveCluster writes a snapshot of the cluster's current tree. With local, it saves one node's tree, and
// needs no quorum. With partial, it accepts a login that may not read all files.
func (e *env) saveCluster(ctx context.Context, from *target, to *destination, local, partial bool) error {
	uri, err := client.ParseURI(from.addr)
	if err != nil {
		return usageError("snapshot: -a: " + err.Error())
	}
	if err := e.checkOutput(to); err != nil {
		return err
	}

	var c *client.Client
	var opts []client.ReadOption
	if cfg := from.clientConfig(); local {
		opts = append(opts, client.Local())
		cfg.Pinned, cfg.Keepalive = true, client.DefaultKeepalive
		cfg.Secret, cfg.TLS = cmp.Or(uri.Secret, cfg.Secret), *cmp.Or(uri.TLS, &cfg.TLS)
		c, err = dialSurvivor(ctx, e, cfg, uri.Addrs)
	} else {
		cfg.GiveUp = cli.GiveUp
		c, err = cfg.Dial(ctx, from.addr)
	}
	if err != nil {
		return err
	}
	defer c.Close()

	heard := time.Now()
	rev, err := c.Rev(ctx, opts...)
	if err != nil {
		return err
	}
	if rev == 0 {
		return errors.New("the node has no data to save: its revision is 0")
	}
	head, err := writer.HeadOf(ctx, c, rev, heard)
	if err != nil {
		return err
	}
	err = writer.CheckSeesAll(ctx, c)
	if head.Partial = partial && errors.Is(err, writer.ErrPartial); err != nil && !head.Partial {
		return err
	}
	if err := e.saveSnapshot(to, head, e.withProgress("files", -1, writer.FilesAt(ctx, c, rev))); err != nil {
		return err
	}

	e.printMessage("revision %d of cluster %s, %s, by way of %s: %s",
		rev, cli.PrintableValue(head.Cluster), head.Id, c.Addr(), cli.Plural(int(e.bar.count), "file", "files"))
	return nil
}

// survivor is a reachable node from which "snapshot -local" can read the tree.
type survivor struct {
	*client.Client
	id  []byte // the ID of the node's cluster
	rev int64
}

// dialSurvivor dials the node with the highest revision. It returns an error if the nodes belong to
// different clusters.
func dialSurvivor(ctx context.Context, e *env, cfg client.Config, addrs []string) (*client.Client, error) {
	for _, addr := range addrs { // start all DNS lookups at once, since each can be slow
		lookup.Of(ctx).Prefetch(addr)
	}

	var best *survivor
	var failures unreached
	var clusters []string
	differ := false
	for _, addr := range addrs {
		s, err := dialNode(ctx, cfg, addr)
		if err != nil {
			failures = append(failures, err)
			continue
		}
		clusters = append(clusters, fmt.Sprintf("%s of %q", addr, s.id))
		if best == nil {
			best = s
			continue
		}
		differ = differ || !bytes.Equal(s.id, best.id)
		if s.rev > best.rev {
			best, s = s, best
		}
		s.Close()
	}

	switch {
	case best == nil:
		return nil, failures
	case differ: // revisions of different clusters cannot be compared
		best.Close()
		return nil, usageError("these nodes belong to different clusters: " + strings.Join(clusters, ", ") +
			": give only the addresses of one cluster")
	}
	for _, err := range failures {
		e.warn("skipped: %v", err)
	}
	return best.Client, nil
}

// unreached is the error if no node could be reached. It holds one error for each address.
type unreached []error

func (u unreached) Error() string {
	prefix := client.ErrUnreachable.Error() + ": "
	var each []string
	for _, err := range u {
		each = append(each, strings.TrimPrefix(err.Error(), prefix))
	}
	return prefix + strings.Join(each, "; ")
}

func (u unreached) Unwrap() []error { return u }

// dialNode dials one node, and reads its cluster and revision.
func dialNode(ctx context.Context, cfg client.Config, addr string) (*survivor, error) {
	ctx, cancel := wait.WithStepLimit(ctx, cli.GiveUp, context.DeadlineExceeded)
	defer cancel()
	c, err := cfg.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}

	s := &survivor{Client: c}
	if s.rev, err = c.Rev(ctx, client.Local()); err == nil {
		s.id, _, err = c.Get(ctx, ctl.ID, client.Local())
	}
	if err != nil {
		c.Close()
	}
	return s, err
}
