package bootstrap

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
	"github.com/ha/doozer/store"
)

// attachPause is the time between two rounds of trying all addresses.
const attachPause = 200 * time.Millisecond

// attachToCluster copies the tree from one of the nodes at cfg.Attach. If no node sends a tree, it says
// so, and tries again for AttachTimeout. But if one of them has refused this node, it fails at once.
// It waits without a limit for a cluster whose format is too low.
func attachToCluster(ctx context.Context, cfg *Config, me *handshake.Identity) (*snapshot.State, error) {
	deadline := time.Now().Add(cfg.AttachTimeout)
	for first := true; ; first = false {
		o, err := attachOnce(ctx, cfg, me, cfg.Attach, new(ownTree))
		pause := attachPause
		switch {
		case err == nil:
			return o, nil
		case ctx.Err() != nil:
			return nil, ctx.Err()
		case errors.Is(err, handshake.ErrRefused):
			return nil, fmt.Errorf("cannot attach: %w", err)
		case awaitsFormat(err):
			cfg.reportWait(reasonAfter(err).describe())
			cfg.Log.Info("waiting", "for", err.Error())
			pause = formatPause(me)
			deadline = time.Now().Add(pause + cfg.AttachTimeout)
		case time.Now().After(deadline):
			return nil,
				fmt.Errorf("cannot attach: no tree from %s within %v: %w (without -members, a cluster must run there already)",
					strings.Join(cfg.Attach, ", "), cfg.AttachTimeout, err)
		case first:
			cfg.reportWait(health.ForOthers("a cluster at " + strings.Join(cfg.Attach, ", ") + ": " + err.Error()))
			cfg.Log.Warn("found no cluster yet", "at", strings.Join(cfg.Attach, ", "), "timeout", cfg.AttachTimeout,
				"err", err)
		}
		if !wait.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// attachOnce tries each address. If a node refused, the error is that refusal, because an operator
// can fix its cause.
func attachOnce(
	ctx context.Context,
	cfg *Config,
	me *handshake.Identity,
	addrs []string,
	own *ownTree,
) (*snapshot.State, error) {
	var failure error
	for _, addr := range addrs {
		o, err := attachTo(ctx, cfg, me, addr, own)
		if err == nil {
			err = checkSecrets(ctx, me, o)
		}
		if err == nil {
			return o, nil
		}
		if awaitsFormat(err) { // the other nodes would send the same tree
			return nil, err
		}
		if failure == nil || errors.Is(err, handshake.ErrRefused) {
			failure = err
		}
	}
	return nil, failure
}

// attachTo fetches the tree of the node at addr, or only the changes since own if that suffices.
func attachTo(
	ctx context.Context,
	cfg *Config,
	me *handshake.Identity,
	addr string,
	own *ownTree,
) (s *snapshot.State, err error) {
	if err := cfg.checkReads(ctx, me, addr); err != nil {
		return nil, err
	}
	err = own.fetch(cfg, addr, func(base *store.Store, build snapshot.Builder) (err error) {
		s, err = snapshot.Fetch(ctx, addr, me, 0, base, build)
		return err
	})
	if err != nil {
		return nil, err
	}
	return s, checkFormat(s.Store.View())
}

// checkReads refuses to join a cluster through the node at addr if reads require a secret there, but not
// here: this node would show the whole tree to every client that reaches it. Nodes that have joined do
// not compare their secrets for reads, so these can be changed node by node.
func (cfg *Config) checkReads(ctx context.Context, me *handshake.Identity, addr string) error {
	if cfg.OpenReads || me.Secrets.Everybody() != access.Read {
		return nil
	}
	if hello, err := me.Ask(ctx, addr); err != nil || !hello.ReadsTakeSecret {
		return err
	}
	return fmt.Errorf("%s: %w: that node requires a secret for reads and this node does not, so it would expose the tree: "+
		"set %s, or -open-reads if that is intended", addr, handshake.ErrRefused, secretenv.ROVariable)
}

// checkSecrets refuses to join a cluster if one of its nodes does not have this node's secret yet. The
// two could not link, so the cluster could lose its majority when the next node restarts. The check is
// needed only if the node that sent the tree accepts several secrets.
func checkSecrets(ctx context.Context, me *handshake.Identity, s *snapshot.State) error {
	if !s.SecretChanges || me.Secrets.IsChanging() {
		return nil
	}
	v := s.Store.View()
	var asking sync.WaitGroup
	refused := make(chan error, 1) // only the first refusal is kept
	for id := range registry.Nodes(v) {
		addr := registry.Addr(v, id)
		if addr == "" || addr == s.From || id == me.ID {
			continue
		}
		asking.Go(func() {
			_, err := me.Ask(ctx, addr)
			if !errors.Is(err, handshake.ErrSecrets) {
				return // the node has the secret, or does not answer
			}
			select {
			case refused <- fmt.Errorf("%w; start this node with its previous secrets until the node at %s has the new secret",
				err, addr):
			default:
			}
		})
	}
	asking.Wait()
	close(refused)
	return <-refused
}
