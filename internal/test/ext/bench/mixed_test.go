package main

import (
	"context"
	"math"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// laggingClient takes 1 ms for a read, and 4 ms from a write until 150 ms after it.
type laggingClient struct {
	libraryClient
	wroteAt atomic.Int64
}

func (c *laggingClient) set(context.Context, string, []byte) error {
	c.wroteAt.Store(time.Now().UnixNano())
	time.Sleep(time.Millisecond)
	return nil
}

func (c *laggingClient) get(_ context.Context, path string) ([]byte, error) {
	if time.Since(time.Unix(0, c.wroteAt.Load())) < 150*time.Millisecond {
		time.Sleep(3 * time.Millisecond)
	}
	time.Sleep(time.Millisecond)
	file, err := strconv.Atoi(strings.TrimPrefix(path, filesDir+"/f"))
	return fileValue(file), err
}

func (c *laggingClient) Close() error { return nil }

func TestReadsAroundBurst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := new(laggingClient)
		s := &system{addrs: []string{"a"}, dial: func(context.Context, string) (libraryClient, error) { return c, nil }}
		got, err := s.readAroundBurst(t.Context(), load{on: s, kind: writes, level: lone, time: time.Second}, 0)
		if err != nil {
			t.Fatal(err)
		}
		for p, want := range [burstPhases]float64{1, 4, 4, 1} {
			if math.Round(got[p].p99/1000) != want {
				t.Errorf("%s is %v, want %v ms", burstPhase(p).p99Row(), got[p].p99, want)
			}
		}
	})
}
