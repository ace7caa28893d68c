package main

import (
	"context"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testcluster"
)

// A pod has no other process, so its files can be read only while the backup runs.
func TestRetryOutlastsFailedFirstConnection(t *testing.T) {
	_, addr := mustServe(t)
	args := []string{"run", "-d", t.TempDir(), "-a", addr, "-tlsca", t.TempDir() + "/missing.pem"}
	assert.NotEqual(t, 0, run(t.Context(), args, nil, io.Discard, io.Discard))

	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	var log testcluster.Output
	status := make(chan int, 1)
	go func() { status <- run(ctx, append(args, "-retry"), nil, io.Discard, &log) }()
	poll.Until(t, "it tries again, or ends", func() bool {
		return strings.Contains(log.String(), "trying again") || len(status) > 0
	})
	stop()
	assert.Equal(t, 0, <-status, log.String())
}
