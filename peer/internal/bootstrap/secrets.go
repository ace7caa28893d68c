package bootstrap

import (
	"context"
	"fmt"
	"sync"

	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/peer/internal/registry"
	"github.com/ha/doozer/peer/internal/snapshot"
)

// checkSecrets refuses to join a cluster if one of its nodes does not have this node's secret yet. The two could not link, so
// the cluster could lose its majority when the next node restarts. Only a sender that accepts several secrets can be linked
// with such a node.
func checkSecrets(ctx context.Context, me *handshake.Identity, s *snapshot.State) error {
	if !s.SecretChanges || me.Secrets.IsChanging() {
		return nil
	}
	v := s.Store.View()
	var asking sync.WaitGroup
	refused := make(chan error, 1) // a single one is enough
	for id := range registry.Nodes(v) {
		addr := registry.Addr(v, id)
		if addr == "" || addr == s.From || id == me.ID {
			continue
		}
		asking.Go(func() {
			_, err := me.Ask(ctx, addr)
			if !handshake.SecretsDiffer(err) {
				return // the node has the secret, or does not answer
			}
			select {
			case refused <- fmt.Errorf("%w; start this node as before until the node at %s has the new secret", err, addr):
			default:
			}
		})
	}
	asking.Wait()
	close(refused)
	return <-refused
}
