package undocmd

import (
	"context"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// clusterSource is a source that reaches as far back as any node.
type clusterSource struct {
	source
	nodes *history.Nodes
}

// RevOf implements undo.Source.
func (s clusterSource) RevOf(ctx context.Context, path string, at int64) (int64, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (int64, error) { return source{Client: c}.RevOf(ctx, path, at) })
}

// Files implements undo.Source.
func (s clusterSource) Files(ctx context.Context, glob string, at int64) (undo.Tree, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (undo.Tree, error) { return source{Client: c}.Files(ctx, glob, at) })
}

// LastChange implements undo.Source.
func (s clusterSource) LastChange(ctx context.Context, path string) (int64, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (int64, error) { return source{Client: c}.LastChange(ctx, path) })
}

// Log implements undo.Source.
func (s clusterSource) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	page, err := s.nodes.Log(ctx, root, f)
	return page, plannerError(err)
}
