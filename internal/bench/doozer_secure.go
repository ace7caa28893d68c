package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// shipped starts the cluster of the manual: three durable nodes from init and join, with TLS. Loads
// use it as a restricted user. It also writes the files.
func (b build) shipped(flags ...string) starter {
	return b.shippedWith(testcluster.Config{Flags: flags})
}

// shippedWith is shipped with further settings.
func (b build) shippedWith(base testcluster.Config) starter {
	return func(ctx context.Context, s *system) (err error) {
		cfg := base
		cfg.Doozerd, cfg.Dir = b.doozerd, s.dir
		for _, dir := range userDirs() {
			cfg.Rights = append(cfg.Rights, "write "+dir+"/**")
		}
		starting, cancel := context.WithTimeout(ctx, startTime)
		defer cancel()
		if s.cluster, err = testcluster.StartCluster(starting, cfg); err != nil {
			return err
		}

		s.user, s.admin = loginOf(s.cluster.User), loginOf(s.cluster.Admin)
		for _, m := range s.cluster.Machines {
			s.procs, s.journals = append(s.procs, m.Process), append(s.journals, m.DataDir)
			s.addrs, s.httpAddrs = append(s.addrs, m.Addr), append(s.httpAddrs, m.HTTP)
		}
		s.name, s.dial, s.findLeader = b.name, s.user.dialDoozer, eachInTurn(len(s.procs))
		s.replace = func(ctx context.Context, node int) error {
			ctx, cancel := context.WithTimeout(ctx, restartTime)
			defer cancel()
			return errors.Join(s.startAgain(node), s.awaitMember(ctx, node))
		}
		return errors.Join(s.checkRestricted(ctx, client.ErrPermission), s.writeFiles(ctx))
	}
}

// withEtcdClient follows the name of a build in the column of startEtcdAPI.
const withEtcdClient = " with etcd's client"

// startEtcdAPI is startGateways with a full history.
func (b build) startEtcdAPI(ctx context.Context, s *system) error {
	if err := b.startGateways(ctx, s); err != nil {
		return err
	}
	return s.at(s.cluster.Addrs()...).settle(ctx)
}

// startGateways starts the shipped cluster, whose nodes each run a doozer-etcd. Loads use etcd's
// client, and log in as the restricted user.
func (b build) startGateways(ctx context.Context, s *system) error {
	return b.startWithGateways(ctx, s, 3)
}

// gateways is startGateways for any number of members.
func (b build) gateways(members int) starter {
	return func(ctx context.Context, s *system) error { return b.startWithGateways(ctx, s, members) }
}

func (b build) startWithGateways(ctx context.Context, s *system, members int) error {
	var gateways []string
	cfg := testcluster.Config{Members: members, Launch: func(name string, cmd *exec.Cmd) (*testcluster.Process, error) {
		addr, err := testcluster.FreeAddr()
		if err != nil {
			return nil, err
		}
		gateways, cmd.Args = append(gateways, addr), append(cmd.Args, "-etcd", addr)
		return testcluster.Start(name, cmd)
	}}
	for _, dir := range userDirs() {
		glob, err := exec.CommandContext(ctx, b.doozerEtcd, "path", "-prefix", dir+"/").Output()
		if err != nil {
			return fmt.Errorf("%s path: %w", b.doozerEtcd, err)
		}
		cfg.Rights = append(cfg.Rights, "write "+strings.TrimSpace(string(glob)))
	}
	if err := b.shippedWith(cfg)(ctx, s); err != nil {
		return err
	}
	s.name, s.addrs, s.dial = b.name+withEtcdClient, gateways, s.user.dialEtcd
	s.replace = nil // a restarted node would serve etcd's API at another address
	return errors.Join(s.checkRestricted(ctx, rpctypes.ErrPermissionDenied), s.writeFiles(ctx))
}

func loginOf(l testcluster.Login) login { return login{TLS: l.Config().TLS, Secret: l.Secret} }

// awaitMember is awaitRestarted for a node of shipped.
func (s *system) awaitMember(ctx context.Context, node int) error {
	n, err := s.procs[node].AwaitNode(ctx)
	if err != nil {
		return err
	}
	cfg := s.admin.doozerConfig()
	cfg.Pinned, cfg.Patient = true, true
	c, err := cfg.Dial(ctx, s.addrs[node])
	if err != nil {
		return err
	}
	defer c.Close()
	return awaitWrite(ctx, c, n)
}
