package bootstrap

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/recovery"
	"github.com/ha/doozer/peer/internal/snapshot"
)

// rejoinWarnPause is the time between two warnings that the cluster is not found.
const rejoinWarnPause = time.Minute

// rejoinCluster copies the tree of the cluster cfg.Rejoin, or of one that continues it, from a node
// at cfg.Attach. It tries until ctx ends, also after a refusal: a new process would not know which
// cluster to expect, and would attach to any.
func rejoinCluster(ctx context.Context, cfg *Config, me *handshake.Identity) (*snapshot.State, error) {
	var warned time.Time
	for {
		var problems []string
		pause := attachPause
		for _, addr := range cfg.Attach {
			s, err := rejoinAt(ctx, cfg, me, addr)
			if err == nil {
				return s, nil
			}
			if awaitsFormat(err) {
				pause = formatPause(me)
			}
			problems = append(problems, err.Error())
		}

		if ctx.Err() == nil && time.Since(warned) >= rejoinWarnPause {
			warned = time.Now()
			cfg.reportWait(health.ForOthers("the recovered cluster: " + strings.Join(problems, "; ")))
			cfg.Log.Warn("waits for the recovered cluster", "id", cfg.Rejoin.Cluster,
				"err", strings.Join(problems, "; "))
		}
		if !wait.Sleep(ctx, pause) {
			return nil, ctx.Err()
		}
	}
}

// rejoinAt copies the tree of the node at addr, if that is of the expected cluster. It asks first,
// so that it does not copy a wrong tree in every round. It checks the copy, too, because another
// node can have the address by then.
func rejoinAt(ctx context.Context, cfg *Config, me *handshake.Identity, addr string) (*snapshot.State, error) {
	hello, err := me.Ask(ctx, addr)
	if err != nil {
		return nil, err
	}
	offered := handshake.DecodeState(hello.GetOffer().GetState())
	if err := cfg.checkRejoin(addr, offered); err != nil {
		return nil, err
	}

	s, err := attachOnce(ctx, cfg, me, []string{addr}, new(ownTree))
	if err != nil {
		return nil, err
	}
	if err := cfg.checkRejoin(addr, recovery.StateOf(s.Store.View())); err != nil {
		return nil, err
	}
	return s, nil
}

// checkRejoin returns an error unless the state of the node at addr is of the cluster cfg.Rejoin,
// or of one that continues it.
func (cfg *Config) checkRejoin(addr string, s recovery.State) error {
	if s.Cluster == cfg.Rejoin.Cluster || cfg.Rejoin.IsContinuedBy(s) {
		return nil
	}
	return fmt.Errorf("%s belongs neither to the expected cluster nor to a successor of it: its cluster is %q", addr, s.Cluster)
}
