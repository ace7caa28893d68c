package client

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/ha/doozer/client/internal/conn"
	"github.com/ha/doozer/internal/ctl"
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
}

// newNameService returns the name service for the cluster of u, or nil if none is needed or
// configured.
func (cfg Config) newNameService(u *URI) (*conn.NameService, error) {
	if u.Cluster == "" || cfg.Boot == "" {
		return nil, nil
	}
	own := Config{GiveUp: lookUpLimit, DialContext: cfg.DialContext, TLS: cfg.TLS, Log: cfg.Log}
	ns := &nameService{cfg: own, uri: cfg.Boot, cluster: u.Cluster}
	if strings.ContainsAny(ns.cluster, "/*?") {
		return nil, ns.wrapError(ErrBadPath)
	}
	if _, err := own.ParseURI(cfg.Boot); err != nil {
		return nil, ns.wrapError(err)
	}
	return &conn.NameService{Cluster: ns.cluster, ReadAddrs: func(ctx context.Context) ([]string, error) {
		addrs, err := ns.readAddrs(ctx)
		if err != nil {
			return nil, ns.wrapError(err)
		}
		return addrs, nil
	}}, nil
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
			return nil, conn.SecretRefusedError(err)
		}
		if err != nil {
			return nil, err
		}
		if addr, err := withPort(strings.TrimSpace(string(f.Value))); err == nil && len(addrs) < conn.MaxNodes {
			addrs = append(addrs, addr)
		}
	}

	if len(addrs) == 0 {
		return nil, ErrNoCluster
	}
	return addrs, nil
}
