package main

import (
	"context"
	"fmt"
	"regexp"
	"strconv"
	"time"

	"github.com/ha/doozer/internal/journaling/writer"
	"github.com/ha/doozer/internal/sys/fsenv"
)

// verifiedInMetrics finds the Unix time at which a node's journal was last verified.
var verifiedInMetrics = regexp.MustCompile(`(?m)^doozerd_\w*verified_timestamp_seconds (\S+)`)

// verifyJournals makes the journals do their periodic verification now, and waits for its end. The larger a
// journal is, the later its next verification is due. Otherwise the first one would begin 20 s after the
// start, and count for the requests that it happens to overlap. A system without journals is left alone.
func (s *system) verifyJournals(ctx context.Context) error {
	if s.cluster == nil {
		return nil
	}
	requested := time.Now()
	for _, m := range s.cluster.Machines {
		if err := writer.RequestScrub(fsenv.OS{}, m.DataDir); err != nil {
			return fmt.Errorf("requesting a verification of the journal: %w", err)
		}
	}

	for i, m := range s.cluster.Machines {
		notBegun := requested // the latest time at which the requested verification had not begun
		err := await(ctx, m.Process, "the journal is verified", func() bool {
			if now := time.Now(); writer.IsScrubRequested(fsenv.OS{}, m.DataDir) {
				notBegun = now
				return false
			}
			metrics, err := s.cluster.Get(ctx, i, "/metrics")
			found := verifiedInMetrics.FindSubmatch(metrics)
			if err != nil || found == nil {
				return false
			}
			verified, _ := strconv.ParseFloat(string(found[1]), 64)
			return int64(verified) >= notBegun.Unix()
		})
		if err != nil {
			return err
		}
	}
	return nil
}
