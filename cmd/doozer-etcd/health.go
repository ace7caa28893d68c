package main

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/health"
	"google.golang.org/grpc/health/grpc_health_v1"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer-etcd/internal/keyspace"
)

const (
	probesPerWatchCheck = 5           // how many probes of the quorum pass between two checks of the watches
	watchCheckWithin    = time.Second // how long such a check may delay the next probe
)

// serving tracks whether the gateway can serve, for the health checks that have to answer without a request: gRPC's
// health service, and the report to the parent node. It has no timer, and learns from the probes of the quorum.
type serving struct {
	grpc *health.Server // the health service of all users

	probes   int
	watchdog keyspace.Watchdog
	watches  atomic.Pointer[error] // the latest result of the watchdog; nil before the first one
}

// noteProbe updates the health. probe is the error of the latest probe, and lost that of the quorum.
func (h *serving) noteProbe(ctx context.Context, probe, lost error) {
	if h.probes++; probe == nil && h.probes%probesPerWatchCheck == 0 {
		limited, cancel := context.WithTimeout(ctx, watchCheckWithin)
		defer cancel()
		h.watches.Store(new(h.watchdog.Check(limited)))
	}
	status := grpc_health_v1.HealthCheckResponse_SERVING
	if cmp.Or(lost, h.checkWatches(ctx)) != nil || errors.Is(probe, client.ErrPermission) {
		status = grpc_health_v1.HealthCheckResponse_NOT_SERVING
	}
	h.grpc.SetServingStatus("", status)
}

// checkWatches returns an error if watches, locks and elections get no changes.
func (h *serving) checkWatches(context.Context) error {
	if err := h.watches.Load(); err != nil {
		return *err
	}
	return nil
}

// checkDeadlock is checkWatches for the failures that a restart of the gateway fixes.
func (h *serving) checkDeadlock(ctx context.Context) error {
	if err := h.checkWatches(ctx); errors.Is(err, keyspace.ErrFeedHangs) {
		return err
	}
	return nil
}
