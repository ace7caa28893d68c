package main

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/peer"
)

const (
	registerPause = 10 * time.Second // the pause between attempts to register
	rewritePause  = time.Second      // the pause before the node's file is written again
)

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

// holdRegistration registers the node until ctx ends, or the name service refuses it. It returns the reason.
//
// The node has no health check and obeys no drain, so it writes a plain file of its session. Unlike
// client.Register, that also works at a name service which is upgraded after this cluster.
func (n *nameService) holdRegistration(ctx context.Context, s peer.Started) (err error) {
	defer n.explainError(&err)
	// Patient makes Dial wait until the name service answers. The caller logs the end of the registration.
	cfg := client.Config{Patient: true, Persistent: true, TLS: n.tls, Log: slog.New(slog.DiscardHandler)}
	c, err := cfg.Dial(ctx, n.uri)
	if err != nil {
		return err
	}
	defer c.Close()

	for {
		session, err := c.NewSession(ctx)
		if err == nil {
			err = n.keepAddress(ctx, c, session, s)
			closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
			_ = session.Close(closing) // otherwise the session expires
			cancel()
		}
		if !errors.Is(err, client.ErrSessionLost) && !isTransient(err) || !wait.Sleep(ctx, rewritePause) {
			return err
		}
	}
}

// keepAddress writes the node's file, and again after each change. It returns only with an error.
func (n *nameService) keepAddress(ctx context.Context, c *client.Client, session *client.Session, s peer.Started) error {
	path := ctl.Services + "/" + n.cluster + "/" + s.ID
	logKnown := sync.OnceFunc(func() {
		n.log.Info("the name service knows this node", "cluster", n.cluster, "addr", s.Addr)
	})
	for {
		rev, err := session.Set(ctx, path, client.Clobber, []byte(s.Addr))
		if err == nil {
			logKnown()
			_, err = c.OneFile().Wait(ctx, path, rev+1)
		}
		if err != nil && (!isTransient(err) || !wait.Sleep(ctx, rewritePause)) {
			return err
		}
	}
}

// isTransient reports whether a failure of the name service ends without an operator.
func isTransient(err error) bool {
	return slices.ContainsFunc([]error{
		client.ErrTooLate, client.ErrNoQuorum, client.ErrReadonly, client.ErrFull, client.ErrOutcomeUnknown,
	}, func(transient error) bool { return errors.Is(err, transient) })
}
