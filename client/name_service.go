package client

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/reconnect"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/lookup"
	"github.com/ha/doozer/internal/sys/wait"
)

const lookUpLimit = 5 * time.Second // timeout for each answer of the name service

// Errors for an address that has only the name of a cluster.
var (
	ErrNoBoot    = errors.New("it names no node (ca=<address>), and looking up the cluster requires a name service (Config.Boot, DOOZER_BOOT_URI)")
	ErrNoCluster = errors.New("the name service knows of no such cluster")
)

// nameService finds the nodes of one cluster by its name.
type nameService struct {
	cfg     Config // for the connection to the name service
	uri     string
	cluster string
	given   []string // addresses in the client's URI
}

// newNameService returns the name service for the cluster of u, or nil if none is needed or
// configured.
func (cfg Config) newNameService(u *URI) (*nameService, error) {
	if u.Cluster == "" || cfg.Boot == "" {
		return nil, nil
	}
	own := Config{GiveUp: lookUpLimit, DialContext: cfg.DialContext, TLS: cfg.TLS, Log: cfg.Log}
	ns := &nameService{cfg: own, uri: cfg.Boot, cluster: u.Cluster, given: u.Addrs}
	if strings.ContainsAny(ns.cluster, "/*?") {
		return nil, ns.wrapError(ErrBadPath)
	}
	if _, err := own.ParseURI(cfg.Boot); err != nil {
		return nil, ns.wrapError(err)
	}
	return ns, nil
}

func (ns *nameService) wrapError(err error) error {
	return fmt.Errorf("looking up cluster %q: %w", ns.cluster, err)
}

// readAddrs asks for the addresses of the cluster's nodes.
func (ns *nameService) readAddrs(ctx context.Context) (addrs []string, err error) {
	ctx, cancel := wait.WithStepLimit(ctx, lookUpLimit, context.DeadlineExceeded)
	defer cancel()
	c, err := ns.cfg.Dial(ctx, ns.uri)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	for f, err := range c.Walk(ctx, ctl.Services+"/"+ns.cluster+"/*") {
		if errors.Is(err, ErrPermission) {
			return nil, deniedError{err}
		}
		if err != nil {
			return nil, err
		}
		if addr, err := withPort(strings.TrimSpace(string(f.Value))); err == nil && len(addrs) < maxNodes {
			addrs = append(addrs, addr)
		}
	}

	if len(addrs) == 0 {
		return nil, ErrNoCluster
	}
	return addrs, nil
}

// findByName asks the name service for the cluster's nodes, and adds them to the given ones.
func (cm *connManager) findByName(ctx context.Context) error {
	found, err := cm.nameService.readAddrs(lookup.With(ctx, cm.dialer.names))
	if err != nil {
		return cm.nameService.wrapError(err)
	}
	cm.nodes.setGiven(slices.Concat(cm.nameService.given, found))
	return nil
}

// beginLookUp asks the name service for Dial, if there is one. It waits for the answer only if the
// client has no address. A patient client ignores the errors that waiting can solve.
func (cm *connManager) beginLookUp(ctx context.Context) error {
	if cm.nameService == nil || len(cm.nameService.given) > 0 {
		cm.findByNameInBackground()
		return nil
	}
	err := cm.findByName(ctx)
	if _, isDenied := errors.AsType[deniedError](err); err == nil || isDenied || !cm.cfg.Patient {
		return err
	}
	cm.noteFailure(err)
	return nil
}

// findByNameInBackground asks the name service, if there is one and it is not being asked
// already. It does not wait.
func (cm *connManager) findByNameInBackground() {
	if cm.nameService == nil || cm.nodes.setLookingUp(true) {
		return
	}
	cm.running.Go(func() {
		if err := cm.findByName(cm.ctx); err != nil && len(cm.nameService.given) == 0 {
			cm.noteFailure(err)
		}
		cm.nodes.setLookingUp(false)
		cm.post(cm.ctx, func(lp *linkLoop) { lp.step(reconnect.Timer{}) })
	})
}
