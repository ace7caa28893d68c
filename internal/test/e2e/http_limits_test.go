package e2e

import (
	"bufio"
	"net/http"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
)

// -max-watches decides how many watches there can be over HTTP. At the limit, the node says so, and
// its page still works.
func TestFlagsLimitHTTP(t *testing.T) {
	t.Parallel()
	const most = 300 // more than HTTP has for itself
	n := startNode(t, "A", "-w", "127.0.0.1:0", "-max-watches", "300")
	var watches []*bufio.Reader
	for range most {
		watches = append(watches, bufio.NewReader(request(t, n.web+"v1/watch?glob=/a").Body))
	}

	refused, err := http.Get(n.web + "v1/watch")
	assert.Equal(t, nil, err)
	defer refused.Body.Close()
	assert.Equal(t, http.StatusServiceUnavailable, refused.StatusCode)
	set(t, n.c, "/a", client.Clobber, "new")
	for _, w := range watches {
		untilLine(t, w, `"value":"new"`)
	}

	untilLine(t, bufio.NewReader(request(t, n.web+"events").Body), n.id)
	untilLine(t, bufio.NewReader(request(t, n.web+"v1/cluster").Body), `"streams":300`, "has refused clients")
	untilLine(t, bufio.NewReader(request(t, n.web+"metrics").Body), "doozerd_clients_refused_total 1\n")
}
