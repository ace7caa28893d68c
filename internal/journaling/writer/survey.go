package writer

import (
	"context"
	"fmt"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
)

// This file finds out which cluster the addresses of a backup serve. It asks only the configured
// addresses, because a node that has split off from the cluster lists only itself.

// rival is a cluster other than the backup's that some of the backup's addresses serve. Both descend
// from the same original cluster.
type rival struct {
	nodeCluster
	addrs   []string      // the addresses that serve the rival with quorum; nil without a rival
	asked   int           // the number of addresses that were asked
	own     string        // the id of the backup's cluster
	dialing client.Config // the settings for dialing one of the addresses

	supersedes bool // An operator has declared that the rival replaces the backup's cluster.
}

func (r rival) hasMost() bool { return len(r.addrs) > r.asked/2 }

// wins reports whether the backup has to follow r, even if r lacks some of the backup's data.
func (r rival) wins() bool { return r.supersedes || r.hasMost() }

// whyWait returns the reason for which the backup does not follow r.
func (r rival) whyWait() error {
	return fmt.Errorf("the backup waits for its cluster %s, or until %d of its %d addresses serve another: %s at %s %w",
		r.own, r.asked/2+1, r.asked, r.ID, strings.Join(r.addrs, ", "), errLacksData)
}

// findRival asks all addresses, and returns a rival that supersedes the backup's cluster, or else
// the one that the largest number of them serve. A superseded cluster is no rival.
func (b *backup) findRival(ctx context.Context) rival {
	place, ok := b.who.currentPlace()
	if !ok {
		return rival{}
	}
	dialing, addrs, err := b.cfg.configuredNodes(ctx)
	if err != nil {
		b.log.Debug("cannot list the addresses of the cluster", "err", err)
		return rival{}
	}

	served := make([]nodeCluster, len(addrs))
	var asking sync.WaitGroup
	for i, addr := range addrs {
		asking.Go(func() { served[i] = otherClusterAt(ctx, dialing, addr, place.ID) })
	}
	asking.Wait()

	best := rival{asked: len(addrs), own: place.ID, dialing: dialing}
	byID := make(map[string][]string)
	for i, c := range served {
		if c.ID == "" || !b.who.sharesOrigin(c.Cluster) {
			continue
		}
		saved := b.who.load()
		own := nodeCluster{saved.cluster, saved.line}
		if own.supersedes(c) {
			continue
		}
		if c.supersedes(own) {
			best.nodeCluster, best.addrs, best.supersedes = c, addrs[i:i+1], true
			return best
		}
		byID[c.ID] = append(byID[c.ID], addrs[i])
		if len(byID[c.ID]) > len(best.addrs) {
			best.nodeCluster, best.addrs = c, byID[c.ID]
		}
	}
	if best.hasMost() {
		best.addrs = slices.DeleteFunc(best.addrs, func(addr string) bool {
			return servesAnother(ctx, dialing, addr, best.ID)
		})
	}
	if len(best.addrs) == 0 {
		return rival{}
	}
	return best
}

// probes is the number of connections with which servesAnother samples an address.
const probes = 20

// servesAnother reports whether an address also leads to the quorum of a cluster with another id, as
// that of a load balancer can. A backup would alternate between the two, and keep a copy each time.
func servesAnother(ctx context.Context, dialing client.Config, addr, id string) bool {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var found atomic.Bool
	var asking sync.WaitGroup
	for range probes {
		asking.Go(func() {
			if otherClusterAt(ctx, dialing, addr, id).ID != "" {
				found.Store(true)
				cancel()
			}
		})
	}
	asking.Wait()
	return found.Load()
}

// otherClusterAt returns the cluster that a node serves with quorum. The result is zero if there is
// none, or if the cluster's id equals own.
func otherClusterAt(ctx context.Context, dialing client.Config, addr, own string) nodeCluster {
	ctx, cancel := wait.WithStepLimit(ctx, pollTimeout, context.DeadlineExceeded)
	defer cancel()
	c, err := dialOneNode(ctx, dialing, addr)
	if err != nil {
		return nodeCluster{}
	}
	defer c.Close()

	id, _, err := c.Get(ctx, ctl.ID, client.Local()) // A local read spares the node a read lease.
	if err != nil || string(id) == own {
		return nodeCluster{}
	}
	other, err := readNodeCluster(func(path string) ([]byte, int64, error) { return c.Get(ctx, path) })
	if err != nil {
		return nodeCluster{}
	}
	return other
}

// dialOneNode returns a client that uses only the node at an address.
func dialOneNode(ctx context.Context, dialing client.Config, addr string) (*client.Client, error) {
	dialing.Pinned, dialing.Patient, dialing.Keepalive, dialing.Log = true, false, client.DefaultKeepalive, nil
	options := url.Values{"ca": {addr}}
	// Pass the secret in the URI, since only that overrides an invalid secret in the environment.
	if dialing.OldSecret == "" {
		options.Set("sk", dialing.Secret)
	}
	return dialing.Dial(ctx, "doozer:?"+options.Encode())
}

// configuredNodes returns the addresses in cfg.Addr, each once, and the settings to dial one of
// them. If cfg.Addr has only the name of a cluster, the addresses are those of the name service.
func (cfg *Config) configuredNodes(ctx context.Context) (dialing client.Config, addrs []string, err error) {
	dialing = cfg.Client
	u, err := dialing.ParseURI(dialing.ClientFile.LatestAddr(cfg.Addr))
	if err != nil {
		return dialing, nil, err
	}
	if u.TLS != nil {
		dialing.TLS = *u.TLS
	}
	if u.Secret != "" {
		dialing.Secret, dialing.OldSecret = u.Secret, ""
	}

	addrs = u.Addrs
	if len(addrs) == 0 {
		addrs, err = lookUpNodes(ctx, dialing, u.Cluster)
	}
	slices.Sort(addrs)
	return dialing, slices.Compact(addrs), err
}

// lookUpNodes asks the name service for the addresses of a cluster.
func lookUpNodes(ctx context.Context, dialing client.Config, name string) (addrs []string, err error) {
	ctx, cancel := wait.WithStepLimit(ctx, pollTimeout, context.DeadlineExceeded)
	defer cancel()
	c, err := client.Config{DialContext: dialing.DialContext, TLS: dialing.TLS}.Dial(ctx, dialing.Boot)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	for f, err := range c.Walk(ctx, ctl.Services+"/"+name+"/*") {
		if err != nil {
			return nil, err
		}
		addrs = append(addrs, strings.TrimSpace(string(f.Value)))
	}
	return addrs, nil
}
