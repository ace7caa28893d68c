package secrets

import (
	"context"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
)

// rightsTimeout limits the wait for a node that tells a client its rights.
const rightsTimeout = 10 * time.Second

// PreferOpenReads is for a command that copies the tree. It drops the file if nobody has asked for
// it, and its user may read less than a client without a secret. cfg is a result of Apply.
//
// A file with a CA stays. The command cannot have worked without it, and at such a cluster the
// question would usually leave a refusal in the audit log.
func (c *ClientFile) PreferOpenReads(ctx context.Context, cfg client.Config, addr string) {
	if !c.isUnasked || !c.hasSecret() || len(c.File.CAs) > 0 || rightsAt(ctx, cfg, addr) != proto.RightsRules {
		return
	}
	cfg.Secret, cfg.OldSecret, cfg.ClientFile = "", "", nil
	if rightsAt(ctx, cfg, addr) == proto.RightsReader {
		*c = ClientFile{}
	}
}

// rightsAt returns the rights of a client, or "" after an error, which the command then meets itself.
func rightsAt(ctx context.Context, cfg client.Config, addr string) proto.Rights {
	ctx, cancel := context.WithTimeout(ctx, rightsTimeout)
	defer cancel()
	c, err := cfg.Dial(ctx, addr)
	if err != nil {
		return ""
	}
	defer c.Close()
	has, err := own.Rights(ctx, c)
	if err != nil {
		return ""
	}
	return has
}
