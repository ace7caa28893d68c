package nodesim

import (
	"context"
	"fmt"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file has the steps about a graceful shutdown that takes long.

// slowClients is the number of clients for whose turns a node needs all the time that -drain allows.
const slowClients = 600

// addSlowClients gives the node on a host clients that ignore its request to move. A node counts each
// watch of the nodes' addresses as a client, so one connection stands for all.
func (w *world) addSlowClients(h *host) error {
	ctx, cancel := context.WithTimeout(context.Background(), requestTime)
	defer cancel()
	c, err := w.dialNode(ctx, h)
	if err != nil {
		return err
	}
	context.AfterFunc(w.desk.life, func() { c.Close() })
	rev, err := c.Rev(ctx, client.Local())
	for i := 0; i < slowClients && err == nil; i++ {
		_, err = c.Watch(w.desk.ctx, ctl.NodeFile("*", ctl.Addr), rev+1)
	}
	return err
}

// exitTime is how long a node may need after -drain, to close its connections and end its writer.
const exitTime = time.Second

// expectEnd waits for the end of a node that was stopped, which has to come within -drain.
func (h *host) expectEnd() error {
	limit := h.nodeConfig().Drain + exitTime
	if p := h.disable(); p.isAlive() && wait.Sleep(p.life, time.Until(h.stoppedAt.Add(limit))) {
		return fmt.Errorf("%c still runs %v after its stop; want it to end within -drain", h.name, limit)
	}
	return nil
}
