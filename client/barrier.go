package client

import (
	"context"
	"fmt"
)

// A Barrier makes clients wait while at least one session holds it. Each holder has an ephemeral
// file in the directory at its path.
type Barrier struct {
	client *Client
	path   string
}

// Barrier returns the barrier at a path.
func (c *Client) Barrier(path string) *Barrier { return &Barrier{c, path} }

// Hold closes the barrier until release is called or the session ends. Several sessions can hold it. The
// errors of release are those of [Lock.Unlock]. The error of Hold is [ErrTooManyLocks] if the session
// has [MaxLocks] locks.
func (b *Barrier) Hold(ctx context.Context, s *Session) (release func(context.Context) error, err error) {
	ctx, cancel := s.joinContext(ctx)
	defer cancel()
	p, err := s.enqueue(ctx, b.path, []byte(s.name))
	if err != nil {
		return nil, fmt.Errorf("barrier %s: %w", b.path, s.endReasonOr(ctx, err))
	}
	return p.release, nil
}

// Wait waits until no session holds the barrier. The error is [ErrNotDir] if its path is a file.
func (b *Barrier) Wait(ctx context.Context) error {
	if hasWildcard(b.path) {
		return fmt.Errorf("barrier %s: %w", b.path, errGlobForDir)
	}
	view, err := b.client.awaitFiles(ctx, b.path+"/*", isTooLate, func(v *View) bool { return v.Len() == 0 })
	if err == nil {
		err = b.client.checkEmptyDir(ctx, b.path, view)
	}
	if err != nil {
		return fmt.Errorf("barrier %s: %w", b.path, err)
	}
	return nil
}
