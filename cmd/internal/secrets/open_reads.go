package secrets

import (
	"context"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/rights/own"
	"github.com/ha/doozer/proto"
)

// rightsTimeout limits the time to ask a node for a client's permissions.
const rightsTimeout = 10 * time.Second

// PreferOpenReads is for commands that copy the tree. It stops using a default client file if the file's
// user is restricted, while a client without a secret may read everything. cfg must have the file's
// secret: see Apply.
//
// A client file with a CA stays in use. The command needs that CA to connect, and a login without a
// secret would usually leave a refusal in such a cluster's audit log.
func (c *ClientFile) PreferOpenReads(ctx context.Context, cfg client.Config, addr string) {
	if !c.isUnasked || !c.hasSecret() || len(c.File.CAs) > 0 || rightsAt(ctx, cfg, addr) != proto.RightsRules {
		return
	}
	cfg.Secret, cfg.OldSecret, cfg.ClientFile = "", "", nil
	if rightsAt(ctx, cfg, addr) == proto.RightsReader {
		*c = ClientFile{}
	}
}

// rightsAt returns the permissions that the cluster at addr gives to cfg. After an error it returns "",
// and the command's own connection reports that error.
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
