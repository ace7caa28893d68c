package main

import (
	"cmp"
	"context"
	"flag"
	"log/slog"
	"os"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/cmd/internal/secrets"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto/secure"
)

// target is the cluster that a verb connects to.
type target struct {
	addr string
	tls  client.Files
	file secrets.ClientFile
}

func (t *target) addFlags(fs *flag.FlagSet) {
	fs.StringVar(&t.addr, "a", "",
		"the `address` of a node (default: DOOZER_URI, the client file, or else 127.0.0.1:8046)")
	t.file.AddFlag(fs)
	t.tls.Flags(fs)
}

// chooseCluster sets the address, and reads the client file if one applies.
func (t *target) chooseCluster(e *env) (err error) {
	t.addr, err = t.file.Choose(t.addr, &t.tls)
	e.clientFile = t.file
	return err
}

// withCluster returns an action that first calls chooseCluster.
func (t *target) withCluster(act action) action {
	return func(ctx context.Context, e *env, args []string) error {
		err := t.chooseCluster(e)
		if err != nil {
			return err
		}
		return act(ctx, e, args)
	}
}

// withReason adds the flag -m to fs. It wraps act, so that each write records the text of -m as its
// reason.
func withReason(fs *flag.FlagSet, act action) action {
	var reason cli.Reason
	reason.AddFlag(fs)
	return func(ctx context.Context, e *env, args []string) error {
		ctx, err := reason.Apply(ctx)
		if err != nil {
			return err
		}
		defer cli.WarnOfDroppedReason(ctx, e.errs, "doozer-backup")
		return act(ctx, e, args)
	}
}

// clientConfig returns the settings of the client. Settings in a doozer: URI take precedence over them.
func (t *target) clientConfig() client.Config {
	return t.file.Apply(client.Config{
		TLS:       cmp.Or(t.tls, secure.FromEnv(os.Getenv)),
		Secret:    access.Presented(os.Getenv),
		OldSecret: access.PresentedBefore(os.Getenv),
		Log:       slog.New(slog.DiscardHandler), // the subcommands have their own words for an empty result
	})
}
