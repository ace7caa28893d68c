// This file has the code for nodes and clients of older releases.

package files

import (
	"context"
	"errors"
	"fmt"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
)

// getFileIfSupported is GetFile. A node of an older release does not know that request: then the
// file's revision is client.Missing, and there is no error.
func getFileIfSupported(ctx context.Context, inv *subcmd.Invocation, path string) (client.File, error) {
	f, _, err := inv.Client.GetFile(ctx, path, inv.ReadOptions()...)
	if errors.Is(err, client.ErrUnknownVerb) {
		return client.File{}, nil
	}
	return f, err
}

// needsNewerRelease returns an error that asks for an upgrade if err shows that the node does not know
// the request, and otherwise nil. what names the user's command in the message.
func needsNewerRelease(what string, err error) error {
	if !errors.Is(err, client.ErrUnknownVerb) {
		return nil
	}
	return fmt.Errorf("%s: the connected node is too old for this command: upgrade all nodes to a newer release", what)
}
