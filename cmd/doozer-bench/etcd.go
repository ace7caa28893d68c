package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/url"
	"path/filepath"

	"go.etcd.io/etcd/server/v3/embed"

	"github.com/ha/doozer/internal/testcluster"
)

// etcdCommand makes this program a member of an etcd cluster.
const etcdCommand = "etcd"

// etcdMember is the configuration of a member, which it gets as an argument.
type etcdMember struct {
	Name         string
	Dir          string // for its data
	Client, Peer string // the addresses that it listens on
	Initial      string // all members, as in etcd's -initial-cluster
	NoFsync      bool
}

// startEtcd starts three members, with their data below a folder, and writes the files.
func startEtcd(ctx context.Context, dir string, noFsync bool) (_ *system, err error) {
	s := &system{name: "etcd", dial: dialEtcd}
	defer s.stopIf(&err)
	members, err := planEtcd(dir, noFsync)
	if err != nil {
		return nil, err
	}
	start := func(ctx context.Context, m etcdMember) (*testcluster.Process, error) {
		arg, err := json.Marshal(m)
		if err != nil {
			return nil, err
		}
		p, _, err := startSelf(ctx, etcdCommand, string(arg))
		return p, err
	}
	starting := newGroup(ctx) // each member waits for the others
	s.procs = make([]*testcluster.Process, len(members))
	for i, m := range members {
		s.addrs = append(s.addrs, m.Client)
		starting.start(func(ctx context.Context) (err error) {
			s.procs[i], err = start(ctx, m)
			return err
		})
	}
	if err := starting.wait(); err != nil {
		return nil, err
	}

	s.findLeader = s.findEtcdLeader
	s.replace = func(ctx context.Context, node int) (err error) { // by itself, with the data that it has
		s.procs[node], err = start(ctx, members[node])
		return err
	}
	return s, s.writeFiles(ctx)
}

// planEtcd finds addresses for the members.
func planEtcd(dir string, noFsync bool) (members []etcdMember, err error) {
	initial := ""
	for i := range 3 {
		m := etcdMember{Name: fmt.Sprint("m", i), NoFsync: noFsync}
		m.Dir = filepath.Join(dir, m.Name)
		for _, addr := range []*string{&m.Client, &m.Peer} {
			if *addr, err = testcluster.FreeAddr(); err != nil {
				return nil, err
			}
		}
		initial += fmt.Sprintf(",%s=http://%s", m.Name, m.Peer)
		members = append(members, m)
	}

	for i := range members {
		members[i].Initial = initial[1:]
	}
	return members, nil
}

func (s *system) findEtcdLeader(ctx context.Context) (int, error) {
	c, err := newEtcdClient(s.addrs[0])
	if err != nil {
		return 0, err
	}
	defer c.Close()

	for i, addr := range s.addrs {
		status, err := c.Status(ctx, addr)
		if err != nil {
			return 0, err
		}
		if status.Leader == status.Header.MemberId {
			return i, nil
		}
	}
	return 0, errors.New("etcd has no leader")
}

// runEtcd runs a member. It prints a line when it serves.
func runEtcd(arg string, stdout io.Writer) error {
	var m etcdMember
	if err := json.Unmarshal([]byte(arg), &m); err != nil {
		return err
	}

	e, err := embed.StartEtcd(m.embedConfig())
	if err != nil {
		return err
	}
	defer e.Close()

	select {
	case <-e.Server.ReadyNotify():
		fmt.Fprintln(stdout, "ready")
	case err := <-e.Err():
		return err
	}
	return <-e.Err()
}

// embedConfig returns etcd's defaults, with the addresses and the folder of this member.
func (m *etcdMember) embedConfig() *embed.Config {
	httpURLs := func(addr string) []url.URL { return []url.URL{{Scheme: "http", Host: addr}} }
	cfg := embed.NewConfig()
	cfg.Name, cfg.Dir = m.Name, m.Dir
	cfg.ListenClientUrls, cfg.AdvertiseClientUrls = httpURLs(m.Client), httpURLs(m.Client)
	cfg.ListenPeerUrls, cfg.AdvertisePeerUrls = httpURLs(m.Peer), httpURLs(m.Peer)
	cfg.InitialCluster = m.Initial
	cfg.UnsafeNoFsync = m.NoFsync
	cfg.LogLevel = "error"
	return cfg
}
