package web

import (
	"bufio"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/store"
)

// spreading is a node with many clients.
type spreading struct{ lone }

func (spreading) Spread() time.Duration { return 300 * time.Millisecond }

func TestSickNodeMarksAnswersAndBeats(t *testing.T) {
	w := newWriter(t, store.Config{})
	w.set("/a", "x")
	node := spreading{lone{w}}
	s, url := start(t, Config{Store: w.Store, Node: node, ID: "N1"})
	watch := get(t, url+"/v1/watch?glob=/a")
	stream := bufio.NewReader(watch.Body)
	first, err := stream.ReadString('\n')
	assert.Equal(t, nil, err)
	assert.Equal(t, ": up to here\n", first)
	assert.Equal(t, "", watch.Header.Get(sickHeader))
	ready := get(t, url+"/readyz").StatusCode

	node.Sick.Store(true)
	for path, status := range map[string]int{
		"/v1/files/a": http.StatusOK, "/v1/files/b": http.StatusNotFound, "/v1/watch?glob=/a": http.StatusOK,
	} {
		answer := get(t, url+path)
		assert.Equal(t, status, answer.StatusCode)
		assert.Equal(t, "300", answer.Header.Get(sickHeader))
		assert.Equal(t, "N1", answer.Header.Get(nodeHeader))
	}
	assert.Equal(t, ready, get(t, url+"/readyz").StatusCode)

	s.limits.HandOver.Run(t.Context(), 0) // for a beat without a wait
	rest, err := io.ReadAll(stream)
	assert.Equal(t, nil, err)
	require.Contains(t, string(rest), "\n\n: sick 300\n: up to here\nid: ")
}
