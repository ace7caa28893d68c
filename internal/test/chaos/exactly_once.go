package main

import (
	"context"
	"crypto/rand"
	"net/http"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/consistency"
)

// This file checks that a write happens once, though clients and nodes send it again.

const (
	counterTime = 10 * time.Second // for an increment, so that its attempts span restarts
	samplePause = 200 * time.Millisecond
)

// startCounter increments a counter through a client that finds its nodes itself.
func (c *campaign) startCounter(ctx context.Context, one *client.Client) {
	counter := &consistency.Counter{Name: rand.Text()}
	c.counters = append(c.counters, counter)
	c.background.Go(func() {
		for wait.Sleep(ctx, 2*pace) {
			c.checking.RLock()
			limited, cancel := context.WithTimeout(ctx, counterTime)
			_ = counter.Increment(limited, one) // the counter has what counts
			cancel()
			c.checking.RUnlock()
		}
	})
}

// checkCounters checks the counters while the load pauses, and replaces them by new ones.
func (c *campaign) checkCounters(ctx context.Context) (wrong consistency.Problems) {
	var mayLose []consistency.Rollback
	if c.fast {
		mayLose = c.rollbacks
	}
	err := c.hosts[0].ask(ctx, patience, func(ctx context.Context, one *client.Client) error {
		files, err := consistency.ReadCounters(ctx, one)
		if err != nil {
			return err
		}
		for _, counter := range c.counters {
			wrong = append(wrong, counter.Check(files, mayLose)...)
			*counter = consistency.Counter{Name: rand.Text()}
		}
		all := client.Range{Dir: strings.TrimSuffix(consistency.Counters, "/")}
		_, err = one.Commit(ctx, new(client.Txn).DelRange(all, client.Clobber))
		return err
	})
	if err != nil {
		wrong.Add("checking the counters: %v", err)
	}
	return wrong
}

// sample is an acknowledged write over HTTP, with an id.
type sample struct{ address, answer string }

// writeSamples writes samples at all hosts in turn, until the context ends.
func (c *campaign) writeSamples(ctx context.Context) {
	for turn := 0; wait.Sleep(ctx, samplePause); turn++ {
		urls := c.cluster.URLs()
		url := urls[turn%len(urls)]
		resp, _, err := askOverHTTP(ctx, c.cluster, opTime, http.MethodGet, url+"/v1/stamp")
		if err != nil {
			continue
		}
		address := "/v1/files/chaos/sample?id=" + rand.Text() + "&stamp=" + resp.Header.Get("Doozer-Stamp")
		resp, answer, err := askOverHTTP(ctx, c.cluster, opTime, http.MethodPut, url+address)
		if err == nil && resp.StatusCode == http.StatusOK {
			c.samples.Add(sample{address, answer})
		}
	}
}

// repeatSample sends a sample again when the node is ready. A node that starts serves HTTP a moment
// later than its own protocol.
func (c *campaign) repeatSample(ctx context.Context, url string) (*http.Response, string, error) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for {
		resp, answer, err := askOverHTTP(ctx, c.cluster, patience, http.MethodPut, url)
		if err != nil || resp.StatusCode != http.StatusServiceUnavailable || !wait.Sleep(ctx, samplePause) {
			return resp, answer, err
		}
	}
}

// checkSamples compares the nodes' tables of outcomes: it repeats each sample at each node. All have
// to give the first answer. After a recovery, all may call the stamp stale instead.
func (c *campaign) checkSamples(ctx context.Context, recovered bool) (wrong consistency.Problems) {
	for _, s := range c.samples.Take() {
		for i, url := range c.cluster.URLs() {
			resp, answer, err := c.repeatSample(ctx, url+s.address)
			if err == nil && i == 0 && recovered && resp.StatusCode == http.StatusConflict {
				s.answer = answer
			}
			if answer != s.answer {
				wrong.Add("host %v answers a repeated write with %q, %v; want %q", c.hosts[i], answer, err, s.answer)
				return wrong
			}
		}
	}
	return nil
}
