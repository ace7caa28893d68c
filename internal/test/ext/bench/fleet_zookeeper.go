package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/go-zookeeper/zk"
)

// A program of a fleet at ZooKeeper has one connection, a session with a key, and a watch. It does
// not register again after the end of its session.

// runZooKeeperProgram runs a program until it reads a wrong version. It watches only that file.
func runZooKeeperProgram(ctx context.Context, at fleetTarget, file string, tally *fleetTally) error {
	noteEnded := sync.OnceFunc(tally.noteEnded)
	c, err := connectZooKeeper(at.Addrs, func(network, addr string, timeout time.Duration) (net.Conn, error) {
		tally.noteDial()
		return net.DialTimeout(network, addr, timeout)
	}, func(e zk.Event) {
		if e.State == zk.StateExpired {
			noteEnded()
		}
	})
	if err != nil {
		return err
	}
	defer c.Close()

	var files []string
	if err := untilDone(ctx, func(context.Context) error {
		_, err := c.Create(file, nil, zk.FlagEphemeral, zk.WorldACL(zk.PermAll))
		if err == nil || errors.Is(err, zk.ErrNodeExists) {
			files, _, err = c.Children(configDir)
		}
		return err
	}); err != nil {
		return err
	}

	for version := -1; ctx.Err() == nil; {
		value, _, changed, err := c.GetW(versionFile)
		if err != nil {
			time.Sleep(time.Second) // the library reconnects
			continue
		}
		if err := tally.noteConfig(&version, len(files), string(value)); err != nil {
			return err
		}
		<-changed
	}
	return context.Cause(ctx)
}
