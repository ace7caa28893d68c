package client

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/client/internal/retry"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// RegisterInBackground is [Client.RegisterChecked] for a server that must start while the cluster is down.
// It returns at once, and registers as soon as the cluster serves and allows it. Until then the state is
// [SessionInDoubt], and [Registration.Problem] says why. So it also waits for a node of release 1.12.0 or
// later. The zero HealthCheck stands for none.
//
// An error means that no cluster would accept the path or the value, or that the client is closed.
// If a node refuses the address, the registration ends with [ErrUnusable].
func (c *Client) RegisterInBackground(service, id string, value []byte, check HealthCheck) (*Registration, error) {
	r, err := c.newRegistration(service, id, value, check)
	if err == nil && !c.conns.StartBackground(r.registerEventually) {
		r.stop()
		return nil, fmt.Errorf("register %s: %w", r.path, ErrClosed)
	}
	return r, err
}

// RegisterInBackground is [Client.RegisterInBackground] with a client of its own, which the registration's
// Close or Drain closes. Pinned and GiveUp have no effect.
func (cfg Config) RegisterInBackground(
	uri, service, id string, value []byte, check HealthCheck,
) (*Registration, error) {
	cfg.Pinned, cfg.GiveUp = false, 0
	c, err := cfg.Open(uri)
	if err != nil {
		return nil, err
	}
	r, err := c.RegisterInBackground(service, id, value, check)
	if err != nil {
		c.Close()
		return nil, err
	}
	r.ownsClient = true
	return r, nil
}

// checkInstance returns an error if no node would accept a registration's file, or no caller would find it.
func checkInstance(service, id string, value []byte) error {
	switch path := service + "/" + id; {
	case store.CheckPath(path) != nil:
		return conn.ExplainBadPath(ErrBadPath, path, false)
	case strings.Contains(id, "/") && strings.HasPrefix(service, services.DefaultDir+"/"):
		return fmt.Errorf("%w: the id has a slash, so it would be no instance of its service", ErrBadPath)
	case len(value) > proto.MaxValue:
		return ErrValueTooLarge
	}
	return nil
}

// registerEventually repeats the first request until it succeeds or fails for good, and then runs the
// registration.
func (r *Registration) registerEventually() {
	for round := 0; retry.Sleep(r.life, retry.Backoff(round, r.client.cfg.MaxBackoff)); round++ {
		err := r.registerFirst(r.life)
		if err == nil || conn.IsAny(err, ErrReplaced, ErrUnusable) {
			r.run(err)
			return
		}
		r.noteFailure(err)
	}
	r.setError(ErrClosed)
	close(r.done)
}
