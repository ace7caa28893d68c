package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// opTime limits the time of an operation, and of a connection attempt.
const opTime = time.Second

// ask is askAs for the administrator, who can also check the cluster's own files.
func (h *host) ask(ctx context.Context, most time.Duration, try func(context.Context, *client.Client) error) error {
	return h.askAs(ctx, h.cluster.Admin, most, try)
}

// askAs calls try with a client of this host and no other, for a limited time.
func (h *host) askAs(
	ctx context.Context, login testcluster.Login, most time.Duration, try func(context.Context, *client.Client) error,
) error {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	cfg := login.Config()
	cfg.Pinned = true
	one, err := cfg.Dial(ctx, h.address())
	if err == nil {
		defer one.Close()
		err = try(ctx, one)
	}
	if err != nil {
		return fmt.Errorf("host %v: %w", h, err)
	}
	return nil
}

// repeat calls try with the user's client of this host, after a pause each time, until the context
// ends. It connects again after an error other than a refusal.
func (h *host) repeat(ctx context.Context, pause, dialTime time.Duration, try func(*client.Client) error) {
	for wait.Sleep(ctx, 20*time.Millisecond) {
		// Hosts are down at times, so an error is no failure.
		_ = h.askAs(ctx, h.cluster.User, dialTime, func(_ context.Context, one *client.Client) error {
			for {
				err := try(one)
				if err != nil && !errors.Is(err, client.ErrRevMismatch) || !wait.Sleep(ctx, pause) {
					return err
				}
			}
		})
	}
}

// askOverHTTP sends a request without a body as the user, and returns the body of its answer.
func askOverHTTP(
	ctx context.Context, cluster *testcluster.Cluster, most time.Duration, method, url string,
) (*http.Response, string, error) {
	ctx, cancel := context.WithTimeout(ctx, most)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, url, nil)
	if err != nil {
		return nil, "", err
	}
	name, secret, _ := strings.Cut(cluster.User.Secret, ":")
	req.SetBasicAuth(name, secret)

	resp, err := cluster.HTTPClient().Do(req)
	if err != nil {
		return nil, "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, "", fmt.Errorf("the answer of %s: %w", url, err)
	}
	return resp, string(body), nil
}
