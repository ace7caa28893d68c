package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/proto/access"
)

// opTime limits the time of an operation, and of a connection attempt.
const opTime = time.Second

// ask calls try with a client of this host and no other, for a limited time.
func (h *host) ask(ctx context.Context, most time.Duration, try func(context.Context, *client.Client) error) error {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	one, err := client.Config{Pinned: true, Secret: access.Presented(os.Getenv)}.Dial(ctx, h.address())
	if err == nil {
		defer one.Close()
		err = try(ctx, one)
	}
	if err != nil {
		return fmt.Errorf("host %v: %w", h, err)
	}
	return nil
}

// repeat calls try with a client of this host, after a pause each time, until the context ends. It
// connects again after an error other than a refusal.
func (h *host) repeat(ctx context.Context, pause, dialTime time.Duration, try func(*client.Client) error) {
	for wait.Sleep(ctx, 20*time.Millisecond) {
		_ = h.ask(ctx, dialTime, func(_ context.Context, one *client.Client) error { // hosts are down at times
			for {
				err := try(one)
				if err != nil && !errors.Is(err, client.ErrRevMismatch) || !wait.Sleep(ctx, pause) {
					return err
				}
			}
		})
	}
}
