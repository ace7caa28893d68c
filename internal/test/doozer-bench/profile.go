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

// profileTime is how long the nodes are measured at each level.
const profileTime = 5 * time.Second

// writeProfile writes a profile of three nodes that receive writes, and then reads, at all levels.
// The Go compiler optimizes the code that takes most of the processor time: go build reads
// cmd/doozerd/default.pgo.
func (b *bench) writeProfile(ctx context.Context) error {
	b.round = profileTime * 5 / 4 // longer than the profile
	started, err := startSystems(ctx, "", b.inMemory(3, "-w", "127.0.0.1:0", "-pprof"))
	if err != nil {
		return err
	}
	defer started.stop()

	nodes := started[0]
	var all []*profile.Profile
	for _, k := range []kind{writes, reads} {
		for round, at := range requestLevels {
			profiles, measuring := make([]*profile.Profile, len(nodes.procs)), newGroup(ctx)
			for i, p := range nodes.procs {
				measuring.start(func(ctx context.Context) (err error) {
					profiles[i], err = fetchProfile(ctx, p.Node().Web)
					return err
				})
			}
			measuring.start(func(ctx context.Context) error {
				_, err := b.measureLevel(ctx, nodes, k, at, round)
				return err
			})
			if err := measuring.wait(); err != nil {
				return err
			}
			all = append(all, profiles...)
			b.printProgress("%ss, %v", k, at)
		}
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

// fetchProfile records which code of a node takes the processor time.
func fetchProfile(ctx context.Context, page string) (*profile.Profile, error) {
	url := fmt.Sprintf("%sdebug/pprof/profile?seconds=%.0f", page, profileTime.Seconds())
	body, err := fetch(ctx, http.DefaultClient, "GET", url, "")
	if err != nil {
		return nil, err
	}
	return profile.ParseData(body)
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
