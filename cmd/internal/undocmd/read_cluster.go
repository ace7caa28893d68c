package undocmd

import (
	"context"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/internal/history"
	"github.com/ha/doozer/internal/undo"
	"github.com/ha/doozer/proto"
)

// clusterSource is a source that asks other nodes for old revisions that the client's node lacks.
type clusterSource struct {
	source
	nodes *history.Nodes
}

// sourceAt returns the source that reads at the node of a client.
func sourceAt(c *client.Client) source { return source{Client: c} }

// RevOf implements undo.Source.
func (s clusterSource) RevOf(ctx context.Context, path string, rev int64) (int64, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (int64, error) { return sourceAt(c).RevOf(ctx, path, rev) })
}

// Files implements undo.Source.
func (s clusterSource) Files(ctx context.Context, glob string, rev int64) (undo.Tree, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (undo.Tree, error) { return sourceAt(c).Files(ctx, glob, rev) })
}

// LastChange implements undo.Source.
func (s clusterSource) LastChange(ctx context.Context, path string) (int64, error) {
	return history.Ask(ctx, s.nodes, func(c *client.Client) (int64, error) { return sourceAt(c).LastChange(ctx, path) })
}

// Log implements undo.Source.
func (s clusterSource) Log(ctx context.Context, root string, f proto.LogFilter) (*proto.LogPage, error) {
	page, err := s.nodes.Log(ctx, root, f)
	return page, plannerError(err)
}

// LogIsWhole reports whether a log that ends with page has all changes that root has ever had, as in a
// cluster that is younger than the requested time. It returns false if it cannot tell.
func LogIsWhole(ctx context.Context, nodes *history.Nodes, root string, page *proto.LogPage) bool {
	now, err := nodes.Client.Rev(ctx)
	if err != nil {
		return false
	}
	isWhole, err := undo.BeginsAtFounding(ctx, clusterSource{sourceAt(nodes.Client), nodes}, root, page, now)
	return isWhole && err == nil
}
