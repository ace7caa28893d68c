package web

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

// A watch that is handed over ends with the node's latest revision: the next node may have no
// earlier history.
func TestHandOverEndsWatchWithItsPosition(t *testing.T) {
	w := newWriter(t, store.Config{})
	s, url := start(t, Config{Store: w.Store})
	stream := bufio.NewReader(get(t, url+"/v1/watch?glob=/a").Body)
	_, err := stream.ReadString('\n') // the watch has begun
	assert.Equal(t, nil, err)
	rev := w.set("/b", "other")

	s.limits.HandOver.Run(t.Context(), 0)
	rest, err := io.ReadAll(stream)
	assert.Equal(t, nil, err)
	assert.T(t, strings.HasSuffix(string(rest), fmt.Sprintf("id: %d\n\n", rev)), string(rest))
	assert.Equal(t, http.StatusServiceUnavailable, get(t, url+"/v1/watch?glob=/a").StatusCode)
	assert.Equal(t, http.StatusOK, get(t, url+"/v1/files/b").StatusCode)
}
