package client

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// RegisterInBackground is [Client.RegisterChecked] for a server that must start while the cluster
// is down. It returns at once, and registers as soon as the cluster serves. Until then the state is
// [SessionInDoubt]. The zero HealthCheck stands for none.
//
// The registration dials uri itself, and its Close or Drain closes that connection. Pinned and
// GiveUp have no effect. If the cluster refuses the secret, the path or the value, the registration
// ends with that error.
func (cfg Config) RegisterInBackground(
	uri, service, id string, value []byte, check HealthCheck,
) (*Registration, error) {
	_, err := cfg.ParseURI(uri)
	if err != nil {
		return nil, err
	}
	cfg.Patient, cfg.Pinned, cfg.GiveUp = true, false, 0
	cfg = cfg.withDefaults()

	r := newRegistration(context.Background(), cfg.mistakes, service, id, value, check)
	r.ownsClient = true
	go func() {
		err := r.dialAndRegister(cfg, uri)
		if err != nil { // after a success, Registration.run does this cleanup
			r.setError(fmt.Errorf("register %s: %w", r.paths[listed], err))
			r.warnOfEnd()
			r.stop()
			close(r.done)
		}
	}()
	return r, nil
}

// dialAndRegister repeats the first registration until it succeeds, or is refused.
func (r *Registration) dialAndRegister(cfg Config, uri string) (err error) {
	r.client, err = cfg.Dial(r.life, uri)
	if err != nil {
		return err
	}
	for round := 1; ; round++ {
		err = r.registerFirst(r.life)
		if err == nil || r.life.Err() != nil || isFinal(err) || errors.Is(err, ErrPermission) {
			return err
		}
		if round == 1 {
			r.logRefusal(err)
		}
		if !sleep(r.life, backoff(round, time.Second)) {
			return err
		}
	}
}
