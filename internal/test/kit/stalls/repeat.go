package stalls

import (
	"testing"
	"time"
)

const (
	// clientLimit is the shortest time after which a client gives up on a node.
	clientLimit = 2 * time.Second

	// maxAttempts ends the repetitions on a machine that stalls all the time.
	maxAttempts = 10
)

// Measure starts a meter that runs until the end of the test.
func Measure(t *testing.T) *Meter {
	t.Helper()
	m := new(Meter)
	stop, err := m.Start()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := stop(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// Repeat calls attempt, and returns its error. It calls it again only if it failed so late that a
// client can have timed out, and the machine has stalled meanwhile. The processes that a request
// passes wait longer than the meter does, so a part of the client's limit is enough.
func (m *Meter) Repeat(t *testing.T, attempt func() error) error {
	t.Helper()
	for attempts := 1; ; attempts++ {
		began := time.Now()
		err := attempt()
		lost := m.LostSince(began)
		if err == nil || time.Since(began) < clientLimit || lost < clientLimit/8 || attempts == maxAttempts {
			return err
		}
		t.Logf("repeating after stalls of %v: %v", lost.Round(time.Millisecond), err)
	}
}
