package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer"
)

const registerPause = 10 * time.Second // the pause between attempts to register

// nameService is a node's client of the name service (DzNS): a cluster that stores the addresses of
// other clusters. There, /ctl/ns/<cluster>/<id> has the address of each node, and /ctl/boot/<cluster>
// the id of the node that founded the cluster.
type nameService struct {
	uri     string       // the name service's URI, which includes its secret
	tls     client.Files // the node's own TLS files, used if the URI names none
	cluster string       // the name of the node's cluster
	log     *slog.Logger
}

// explainError prefixes a non-nil error with a mention of the name service.
func (n *nameService) explainError(err *error) {
	if *err != nil {
		*err = fmt.Errorf("the name service (-b), for cluster %s: %w", n.cluster, *err)
	}
}

// locateCluster asks the name service for the addresses of the cluster's nodes, as peer.Config.Locate.
// It returns none to the first node that registers as the cluster's founder: that node bootstraps the
// cluster. All others wait until there is a node to attach to. The founder's entry stays: if all nodes
// of the cluster are gone, an operator decides whether a new one begins.
func (n *nameService) locateCluster(ctx context.Context, id, addr string) (_ []string, err error) {
	defer n.explainError(&err)
	n.log.Info("asks the name service where its cluster is", "cluster", n.cluster)
	// Patient makes Dial wait until the name service answers.
	c, err := client.Config{Patient: true, TLS: n.tls}.Dial(ctx, n.uri)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	for {
		rev, err := c.Rev(ctx)
		if err != nil {
			return nil, err
		}

		addrs, err := n.nodeAddresses(ctx, c, addr)
		if err != nil || len(addrs) > 0 {
			return addrs, err
		}

		by, err := n.claimCluster(ctx, c, id)
		if err != nil || by == id {
			return nil, err
		}

		n.log.Warn("the cluster has begun, and the name service knows none of its nodes: waiting for one. If they are gone for good, "+
			"and their data with them, delete this file there, and a new cluster begins", "cluster", n.cluster,
			"file", n.claimPath(), "begun by", by)
		_, err = c.Wait(ctx, ctl.Dir+"/*/"+n.cluster+"**", rev+1) // look again after any change
		if err != nil && !errors.Is(err, client.ErrTooLate) {
			return nil, err
		}
	}
}

func (n *nameService) claimPath() string { return ctl.Founders + "/" + n.cluster }

// nodeAddresses returns the registered addresses of the cluster's nodes. It leaves out this node's
// address own, since such an entry is left over from an earlier node.
func (n *nameService) nodeAddresses(ctx context.Context, c *client.Client, own string) (addrs []string, err error) {
	for f, err := range c.Walk(ctx, ctl.Services+"/"+n.cluster+"/*") {
		if err != nil {
			return nil, err
		}
		if addr := strings.TrimSpace(string(f.Value)); addr != "" && addr != own {
			addrs = append(addrs, addr)
		}
	}
	return addrs, nil
}

// claimCluster registers this node in the name service as the cluster's founder, unless another node has
// done so. It returns the id of the founder.
func (n *nameService) claimCluster(ctx context.Context, c *client.Client, id string) (by string, err error) {
	_, err = c.Set(ctx, n.claimPath(), client.Missing, []byte(id))
	if errors.Is(err, client.ErrOutcomeUnknown) {
		_, err = c.Settle(ctx, n.claimPath(), client.Missing, []byte(id))
	}
	if !errors.Is(err, client.ErrRevMismatch) {
		return id, err
	}
	value, _, err := c.Get(ctx, n.claimPath())
	return string(value), err
}

// keepRegistered keeps the node's address in the name service until ctx ends. If the node dies, the
// address stays for the length of a session's lease.
func (n *nameService) keepRegistered(ctx context.Context, s peer.Started) {
	for ; ctx.Err() == nil; wait.Sleep(ctx, registerPause) {
		if err := n.holdRegistration(ctx, s); ctx.Err() == nil {
			n.log.Warn("the name service does not know this node: trying again", "err", err)
		}
	}
}

// holdRegistration registers the node until ctx ends. If the registration is lost before, it
// returns the reason.
func (n *nameService) holdRegistration(ctx context.Context, s peer.Started) (err error) {
	defer n.explainError(&err)
	// Patient makes Dial wait until the name service answers. The caller logs the end of the registration.
	c, err := client.Config{Patient: true, TLS: n.tls, Log: slog.New(slog.DiscardHandler)}.Dial(ctx, n.uri)
	if err != nil {
		return err
	}
	defer c.Close()

	r, err := c.Register(ctx, ctl.Services+"/"+n.cluster, s.ID, []byte(s.Addr))
	if err != nil {
		return err
	}

	n.log.Info("the name service knows this node", "cluster", n.cluster, "addr", s.Addr)
	select {
	case <-r.Done():
		return r.Err()
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
	defer cancel()
	return r.Close(ctx)
}
