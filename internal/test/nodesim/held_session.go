package nodesim

import (
	"context"
	"fmt"

	"github.com/ha/doozer/client"
)

// This file has sessions that a script expects to survive its faults. They have the default lease.

// heldFile returns the file that the session of a client of the load owns.
func heldFile(id int) string { return fmt.Sprint("/sim/held/", id) }

// holdSessions gives each client of the load one more session, with a file.
func (w *world) holdSessions() error {
	for id, c := range w.load.clients {
		ctx, cancel := context.WithTimeout(w.load.processes[id].ctx, requestTime)
		s, err := c.NewSession(ctx)
		if err == nil {
			_, err = s.Set(ctx, heldFile(id), client.Missing, nil)
		}
		cancel()
		if err != nil {
			return fmt.Errorf("the session of client %d: %w", id, err)
		}
		w.sessions = append(w.sessions, s)
	}
	return nil
}

// expectSessions expects that neither the clients nor the cluster have ended these sessions.
func (w *world) expectSessions() error {
	for id, s := range w.sessions {
		var rev int64
		err := w.administer(func(ctx context.Context, c *client.Client) (err error) {
			_, rev, err = c.Get(ctx, heldFile(id))
			return err
		})
		if err != nil {
			return err
		}
		if s.Err() != nil || rev == client.Missing {
			return fmt.Errorf("the session of client %d has ended: its error is %v, and its file has revision %d",
				id, s.Err(), rev)
		}
	}
	return nil
}
