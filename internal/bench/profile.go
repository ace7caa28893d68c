package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"time"

	"github.com/google/pprof/profile"
)

// profileTime is how long the nodes are measured under each load.
const profileTime = 2 * time.Second

// writeProfile writes a profile of two clusters: the one of the manual, with TLS, a user and
// journals, and one without these. The Go compiler optimizes the code that takes most of the
// processor time: go build reads cmd/doozerd/default.pgo.
func (b *bench) writeProfile(ctx context.Context) error {
	b.round = profileTime // with its warm-up, a load is longer than the profile
	var all []*profile.Profile
	for _, start := range []starter{afterSettling(b.shipped("-pprof")), b.inMemory(3, "-w", "127.0.0.1:0", "-pprof")} {
		profiles, err := b.profileCluster(ctx, start)
		if err != nil {
			return err
		}
		all = append(all, profiles...)
	}

	merged, err := mergeProfiles(all)
	if err != nil {
		return err
	}
	var file bytes.Buffer
	if err := merged.Write(&file); err != nil {
		return err
	}
	return os.WriteFile(b.profile, file.Bytes(), 0o666)
}

// profileCluster returns profiles of nodes that receive small writes and reads, and then large values.
func (b *bench) profileCluster(ctx context.Context, start starter) (all []*profile.Profile, err error) {
	started, err := startSystems(ctx, b.temp, start)
	if err != nil {
		return nil, err
	}
	defer started.kill()

	nodes := started[0]
	var loads []func(context.Context) (sample, error)
	for _, k := range []kind{writes, reads} {
		for round, at := range []level{lone, {some, 48}, {1024, 12}} {
			loads = append(loads, func(ctx context.Context) (sample, error) { return b.measureLevel(ctx, nodes, k, at, round) })
		}
	}
	for _, size := range valueSizes() {
		loads = append(loads, func(ctx context.Context) (sample, error) {
			return nodes.writeValues(ctx, size.bytes, 0, profileTime)
		})
	}

	for n, run := range loads {
		profiles, measuring := make([]*profile.Profile, len(nodes.procs)), newGroup(ctx)
		for i := range nodes.procs {
			measuring.start(func(ctx context.Context) (err error) {
				profiles[i], err = nodes.fetchProfile(ctx, i)
				return err
			})
		}
		measuring.start(func(ctx context.Context) error {
			_, err := run(ctx)
			return err
		})
		if err := measuring.wait(); err != nil {
			return nil, err
		}
		all = append(all, profiles...)
		b.printProgress("load %d of %d", n+1, len(loads))
	}
	return all, nil
}

// fetchProfile records which code of a node takes the processor time.
func (s *system) fetchProfile(ctx context.Context, node int) (*profile.Profile, error) {
	body, err := s.fetchAsAdmin(ctx, node, fmt.Sprintf("debug/pprof/profile?seconds=%.0f", profileTime.Seconds()))
	if err != nil {
		return nil, err
	}
	return profile.ParseData(body)
}

// fetchAsAdmin returns a page of a node of Doozer that serves.
func (s *system) fetchAsAdmin(ctx context.Context, node int, target string) ([]byte, error) {
	cfg, err := s.admin.tlsConfig()
	if err != nil {
		return nil, err
	}
	n, err := s.procs[node].AwaitNode(ctx)
	if err != nil {
		return nil, err
	}
	web := &http.Client{Transport: &http.Transport{TLSClientConfig: cfg, DisableKeepAlives: true}}
	return fetch(ctx, web, "GET", n.Web+target, s.admin.Secret)
}

// fetch returns the body of the answer to a request over HTTP. The secret may be empty.
func fetch(ctx context.Context, web *http.Client, method, url, secret string) ([]byte, error) {
	r, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, err
	}
	if secret != "" {
		r.SetBasicAuth("", secret)
	}

	got, err := web.Do(r)
	if err != nil {
		return nil, err
	}
	defer got.Body.Close()
	body, err := io.ReadAll(got.Body)
	if got.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, url, got.Status, body)
	}
	return body, err
}

// mergeProfiles adds up profiles. It removes what the compiler does not need and the build machine
// determines: addresses and the paths of files.
func mergeProfiles(all []*profile.Profile) (*profile.Profile, error) {
	for _, p := range all {
		p.Mapping = nil
		for _, l := range p.Location {
			l.Mapping, l.Address = nil, 0
		}
		for _, f := range p.Function {
			f.Filename = ""
		}
		p.TimeNanos = 0
	}
	return profile.Merge(all)
}
