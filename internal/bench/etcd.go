package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"

	"go.etcd.io/etcd/api/v3/version"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/server/v3/embed"
)

// etcdCommand makes this program a member of an etcd cluster. Its argument is the path of the
// configuration.
const etcdCommand = "etcd"

// etcdVersion is the version of the etcd that this program contains.
var etcdVersion = version.Version

// etcdConfig is the configuration of a member. All else is etcd's default.
const etcdConfig = `
name: %[1]s
data-dir: %[2]q
listen-client-urls: http://%[3]s
advertise-client-urls: http://%[3]s
listen-peer-urls: http://%[4]s
initial-advertise-peer-urls: http://%[4]s
initial-cluster: %[5]s
log-level: error
`

// startEtcd starts three members, and writes the files.
func startEtcd(ctx context.Context, s *system) error {
	if err := s.startEtcdMembers(ctx, 3, func(config string) string { return config }); err != nil {
		return err
	}
	s.httpAddrs = s.addrs
	return s.writeFiles(ctx)
}

// startEtcdMembers starts members. edit can change the configuration of each.
func (s *system) startEtcdMembers(ctx context.Context, members int, edit func(config string) string) error {
	s.name, s.dial, s.findLeader, s.readTerm = "etcd", s.user.dialEtcd, s.findEtcdLeader, s.readEtcdTerm
	s.replace = func(ctx context.Context, node int) error { // by itself, with the data that it has
		return errors.Join(s.startAgain(node), s.awaitServers(ctx))
	}
	addrs, err := freeAddrs(2 * members) // for the other members, and then for clients
	if err != nil {
		return err
	}

	var all []string
	for i, addr := range addrs[:members] {
		all = append(all, fmt.Sprintf("m%d=http://%s", i, addr))
	}
	for i := range members {
		name := fmt.Sprint("m", i)
		dir := filepath.Join(s.dir, name)
		config := []byte(edit(fmt.Sprintf(etcdConfig, name, dir, addrs[members+i], addrs[i], strings.Join(all, ","))))
		err = errors.Join(err, os.WriteFile(dir+".yaml", config, 0o600), s.startSelf(etcdCommand, dir+".yaml"))
	}
	return errors.Join(err, s.awaitServers(ctx))
}

func (s *system) readEtcdStatus(ctx context.Context, node int) (*clientv3.StatusResponse, error) {
	ctx, cancel := context.WithTimeout(ctx, startTime)
	defer cancel()
	c, err := s.admin.newEtcdClient(s.addrs[node : node+1])
	if err != nil {
		return nil, err
	}
	defer c.Close()
	return c.Status(ctx, s.addrs[node])
}

func (s *system) readEtcdTerm(ctx context.Context, node int) (uint64, error) {
	status, err := s.readEtcdStatus(ctx, node)
	if err != nil {
		return 0, err
	}
	return status.RaftTerm, nil
}

func (s *system) findEtcdLeader(ctx context.Context) (int, error) {
	for i := range s.addrs {
		status, err := s.readEtcdStatus(ctx, i)
		if err != nil {
			return 0, err
		}
		if status.Leader == status.Header.MemberId {
			return i, nil
		}
	}
	return 0, errors.New("etcd has no leader")
}

// runEtcd runs a member. It prints its address when it serves. After SIGTERM it stops in good
// order, as the program etcd does.
func runEtcd(path string) error {
	cfg, err := embed.ConfigFromFile(path)
	if err != nil {
		return err
	}

	e, err := embed.StartEtcd(cfg)
	if err != nil {
		return err
	}
	defer e.Close()

	stop := make(chan os.Signal, 1)
	signal.Notify(stop, syscall.SIGTERM)
	for ready := e.Server.ReadyNotify(); ; ready = nil {
		select {
		case <-ready:
			fmt.Println(cfg.ListenClientUrls[0].Host)
		case err := <-e.Err():
			return err
		case <-stop:
			return nil
		}
	}
}
