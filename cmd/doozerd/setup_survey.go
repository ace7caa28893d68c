package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozerd/internal/setup"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
)

// This file asks a running cluster what the subcommands need to know.

// surveyTimeout is askCluster's time limit for each step of connecting and asking: see
// wait.WithStepLimit.
const surveyTimeout = 10 * time.Second

// nodeTLS returns the files with which a command connects from a node's machine.
func nodeTLS(m *setup.Machine) client.Files {
	if needsCert, _ := strconv.ParseBool(m.Setting("tlsclients")); needsCert {
		return client.Files{CA: m.Setting("tlsca"), Cert: m.Setting("tlscert"), Key: m.Setting("tlskey")}
	}
	return client.Files{CA: m.Setting("tlsca")}
}

// nodeLogin returns the configuration of a client with the secrets and TLS files of the machine's node.
func nodeLogin(m *setup.Machine) client.Config {
	return client.Config{Secret: m.Secret(secretenv.RWVariable), OldSecret: m.Secret(secretenv.OldRWVariable), TLS: nodeTLS(m)}
}

// dialable returns the address at which this machine reaches its own listener.
func dialable(listens string) string {
	if host, port, err := net.SplitHostPort(listens); err == nil && hostport.IsWildcard(host) {
		return net.JoinHostPort("127.0.0.1", port)
	}
	return listens
}

// askCluster connects to the nodes at addrs, and calls ask with the client, subject to surveyTimeout.
func askCluster(ctx context.Context, cfg client.Config, addrs []string, ask func(context.Context, *client.Client) error) error {
	ctx, cancel := wait.WithStepLimit(ctx, surveyTimeout, context.DeadlineExceeded)
	defer cancel()
	c, err := cfg.Dial(ctx, strings.Join(addrs, ","))
	if err != nil {
		return err
	}
	defer c.Close()
	return ask(ctx, c)
}

// askStatus returns the status of the node at an address.
func askStatus(ctx context.Context, cfg client.Config, addr string) (st *client.Status, err error) {
	cfg.Pinned = true
	err = askCluster(ctx, cfg, []string{addr}, func(ctx context.Context, c *client.Client) (err error) {
		st, err = c.Status(ctx)
		return err
	})
	return st, err
}

// registered maps paths to values, for the files in /ctl that describe a cluster's nodes and backups.
type registered map[string]string

// readRegistered reads the files in /ctl that describe the cluster's name, slots, nodes and backups.
func readRegistered(ctx context.Context, cfg client.Config, addrs []string) (registered, error) {
	files := registered{}
	return files, askCluster(ctx, cfg, addrs, func(ctx context.Context, c *client.Client) error {
		for _, glob := range []string{ctl.Name, ctl.Slots + "/*", ctl.Nodes + "/**", ctl.Backups + "/**"} {
			for f, err := range c.OneFile().Walk(ctx, glob) {
				if err != nil {
					return err
				}
				files[f.Path] = strings.TrimSpace(string(f.Value))
			}
			wait.NextStep(ctx)
		}
		return nil
	})
}

// addrOf returns the address of a node, or "".
func (r registered) addrOf(id string) string {
	addr := ctl.WholeAddr(r[ctl.NodeFile(id, ctl.Addr)], r[ctl.NodeFile(id, ctl.FullAddr)])
	if addr == ctl.NoAddr {
		return ""
	}
	return strings.ToLower(addr)
}

// nodesWith returns the addresses of the nodes whose file /ctl/node/<id>/<entry> is not empty, and that
// are not shutting down.
func (r registered) nodesWith(entry string) (addrs []string) {
	for path, value := range r {
		id, _ := ctl.CutNodeFile(path)
		if path == ctl.NodeFile(id, entry) && value != "" && r.addrOf(id) != "" && r[ctl.NodeFile(id, ctl.Leaving)] != "true" {
			addrs = append(addrs, r.addrOf(id))
		}
	}
	return addrs
}

// members returns the addresses of the members and spares, and the number of member slots. The error
// lists the members whose address is unknown.
func (r registered) members() (now setup.Members, err error) {
	now.Addrs = r.nodesWith(ctl.Journal)
	for path, id := range r {
		if !strings.HasPrefix(path, ctl.Slots+"/") {
			continue
		}
		now.Slots++
		if addr := r.addrOf(id); addr != "" {
			now.Addrs = append(now.Addrs, addr)
		} else if id != "" {
			err = errors.Join(err, fmt.Errorf("the member in %s has no known address: start, replace or remove it", path))
		}
	}
	return now, err
}

// presentMembers is like members, but leaves out the spares that are unreachable. A dead member that was
// replaced stays registered for a while, and looks like a spare.
func (r registered) presentMembers(ctx context.Context) (setup.Members, error) {
	now, err := r.members()
	spares := slices.Clone(now.Addrs)
	for path, id := range r {
		if strings.HasPrefix(path, ctl.Slots+"/") {
			spares = slices.DeleteFunc(spares, func(addr string) bool { return addr == r.addrOf(id) })
		}
	}
	gone := unreachable(ctx, spares)
	now.Addrs = slices.DeleteFunc(now.Addrs, func(addr string) bool { return slices.Contains(gone, addr) })
	return now, errors.Join(err, context.Cause(ctx))
}

// backups returns the paths at which backups report.
func (r registered) backups() (paths []string) {
	for path, value := range r {
		if _, err := strconv.ParseInt(value, 10, 64); err == nil && strings.HasPrefix(path, ctl.Backups+"/") {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}
