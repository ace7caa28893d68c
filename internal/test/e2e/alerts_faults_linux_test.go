package e2e

import (
	"context"
	"fmt"
	"io/fs"
	"log/slog"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/journaling/status"
	journaling "github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/sys/fsenv"
	"github.com/ha/doozer/peer"
	"github.com/ha/doozer/proto/secure"
)

// This file has the faults of TestAlertsOfRealCluster that no signal can cause.

// awaitAlert waits until an alert fires, or until it does not.
func (m *monitored) awaitAlert(name string, fires bool) {
	m.t.Helper()
	m.await(fmt.Sprint(name, " fires: ", fires), func() error {
		alerts, err := m.firingAlerts()
		if slices.ContainsFunc(alerts, func(a alert) bool { return a.Labels["alertname"] == name }) != fires {
			return fmt.Errorf("the alerts are %v, %v", alerts, err)
		}
		return err
	})
}

// runInside runs a part of the product in the test's process, until stop is called.
func (m *monitored) runInside(run func(context.Context) error) (stop func()) {
	ctx, cancel := context.WithCancel(m.t.Context())
	var running sync.WaitGroup
	running.Go(func() {
		if err := run(ctx); err != nil {
			m.t.Error(err)
		}
	})
	m.t.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// expectDifferingTree adds a node with a flipped bit in its memory.
func (m *monitored) expectDifferingTree() {
	m.run("doozer put /flipped value")
	secrets, err := access.New(monitoredRW, monitoredRO)
	assert.Equal(m.t, nil, err)
	keys, err := secure.Open(m.nodeKeys)
	assert.Equal(m.t, nil, err)
	for _, p := range m.procs {
		p.MayDiffer = true
	}

	cfg := peer.Config{
		Addr: m.freeAddr(), Attach: m.addrs[:1], Secrets: secrets, Keys: keys, Drain: patience,
		Log: slog.New(slog.DiscardHandler),
		Ready: func(s peer.Started) {
			value, _ := s.Store.View().Get("/flipped")
			value[0] ^= 1
		},
	}
	defer m.runInside(func(ctx context.Context) error { return peer.Run(ctx, cfg) })()
	found := m.expect("differs", "DoozerTreesDiffer", "critical")
	assert.T(m.t, regexp.MustCompile(cfg.Addr+` \(\w+\) has other data`).MatchString(found.Why), found)
}

// expectSecondCluster replaces a dead member by a machine that founds a cluster of its own.
func (m *monitored) expectSecondCluster(i int) {
	m.awaitAlert("DoozerMixedClusters", false)
	stray := startProgram(m.t, "doozerd", monitoredSecrets(), "stray",
		append(tlsFlags(m.nodeKeys), "-l", m.freeAddr(), "-w", m.pages[i])...)
	m.awaitAlert("DoozerMixedClusters", true)
	stray.Kill()
	m.awaitAlert("DoozerMixedClusters", false)
}

// slowSync is how long a slowDisk takes to sync.
const slowSync = 500 * time.Millisecond

type slowDisk struct{ fsenv.OS }

func (d slowDisk) OpenFile(path string, flag int, mode fs.FileMode) (fsenv.File, error) {
	f, err := d.OS.OpenFile(path, flag, mode)
	if err != nil {
		return nil, err
	}
	return slowFile{f}, nil
}

type slowFile struct{ fsenv.File }

func (f slowFile) Sync() error {
	time.Sleep(slowSync)
	return f.File.Sync()
}

// expectSlowDisks has writers with slow disks take over a majority of the journals.
func (m *monitored) expectSlowDisks() {
	for i := range 2 {
		cfg := journaling.Config{
			Dir: m.journal(i), Addr: m.addrs[i], Member: true, Version: "slow-disk",
			Client:       client.Config{Secret: monitoredRW, TLS: m.clientKeys},
			SegmentBytes: 1 << 20, SnapshotBytes: 1 << 30, SnapshotAge: time.Hour, Log: slog.New(slog.DiscardHandler),
		}
		defer m.runInside(func(ctx context.Context) error { return journaling.Run(fsenv.With(ctx, slowDisk{}), cfg) })()
		m.await("the slow disk syncs", func() error {
			s, err := status.Read(fsenv.OS{}, cfg.Dir)
			if err == nil && (s.Version != cfg.Version || s.Syncs.N() == 0) {
				return fmt.Errorf("its status is %+v", s)
			}
			return err
		})
	}

	// A busy machine could raise the alert, too. So the metric has to show the waits.
	waited := func() float64 {
		_, rest, _ := strings.Cut(m.get("/metrics", monitoredRO), "\ndoozerd_write_duration_seconds_sum ")
		text, _, _ := strings.Cut(rest, "\n")
		seconds, err := strconv.ParseFloat(text, 64)
		assert.Equal(m.t, nil, err)
		return seconds
	}
	// Any other client would take its late writes to another node, and to that one's metric.
	c, err := client.Config{Pinned: true, Secret: monitoredRW, TLS: m.clientKeys}.Dial(timed(m.t), m.addrs[0])
	assert.Equal(m.t, nil, err)
	defer c.Close()
	const writes = 10
	before := waited()
	var writing sync.WaitGroup
	for range writes {
		writing.Go(func() {
			if _, err := c.Set(timed(m.t), "/slow", client.Clobber, []byte("x")); err != nil {
				m.t.Error(err)
			}
		})
	}
	writing.Wait()
	grown := waited() - before
	assert.T(m.t, grown >= writes*slowSync.Seconds(), grown)
	m.awaitAlert("DoozerWritesSlow", true)
	m.awaitAlert("DoozerDiskSlow", true)
}
