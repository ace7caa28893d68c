package conn

import (
	"context"
	"errors"
	"slices"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/sys/lookup"
)

// A NameService finds the nodes of a cluster by its name.
type NameService struct {
	Cluster string
	// ReadAddrs returns up to MaxNodes addresses. If its error wraps a result of SecretRefusedError, even a patient
	// client does not start.
	ReadAddrs func(context.Context) ([]string, error)
}

// SecretRefusedError marks err as a refusal of the client's secret, which waiting cannot solve.
func SecretRefusedError(err error) error { return deniedError{err} }

// findByName asks the name service for the cluster's nodes, and adds them to the given ones.
func (cm *Manager) findByName(ctx context.Context) error {
	found, err := cm.cfg.NameService.ReadAddrs(lookup.With(ctx, cm.dialer.names))
	if err != nil {
		return err
	}
	cm.nodes.setGiven(slices.Concat(cm.cfg.Addrs, found))
	return nil
}

// beginLookUp asks the name service for Dial, if there is one. It waits for the answer only if the
// client has no address. A patient client ignores the errors that waiting can solve.
func (cm *Manager) beginLookUp(ctx context.Context) error {
	if cm.cfg.NameService == nil || len(cm.cfg.Addrs) > 0 {
		cm.findByNameInBackground()
		return nil
	}
	err := cm.findByName(ctx)
	if _, isDenied := errors.AsType[deniedError](err); err == nil || isDenied || !cm.cfg.Patient {
		return err
	}
	cm.noteFailure(err)
	return nil
}

// findByNameInBackground asks the name service, if there is one and it is not being asked
// already. It does not wait.
func (cm *Manager) findByNameInBackground() {
	if cm.cfg.NameService == nil || cm.nodes.setLookingUp(true) {
		return
	}
	cm.running.Go(func() {
		if err := cm.findByName(cm.ctx); err != nil && len(cm.cfg.Addrs) == 0 {
			cm.noteFailure(err)
		}
		cm.nodes.setLookingUp(false)
		cm.post(cm.ctx, func(lp *linkLoop) { lp.step(reconnect.Timer{}) })
	})
}
