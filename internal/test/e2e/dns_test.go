package e2e

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// dig returns the sorted lines of dig's short output.
func dig(t *testing.T, dns string, args ...string) []string {
	t.Helper()
	host, port, err := net.SplitHostPort(dns)
	assert.Equal(t, nil, err)
	out, err := exec.CommandContext(timed(t), "dig",
		append([]string{"+short", "@" + host, "-p", port}, args...)...).CombinedOutput()
	assert.Equal(t, nil, err, string(out))
	lines := strings.Fields(strings.ReplaceAll(strings.TrimSpace(string(out)), " ", "_"))
	slices.Sort(lines)
	return lines
}

// All members are killed, and a follower still answers, by TCP if there are too many addresses for
// UDP.
func TestDNSWithoutMajority(t *testing.T) {
	testenv.NeedsTool(t, "dig")
	t.Parallel()
	dns := freeAddr(t)
	nodes := startCluster(t, 2)
	last := startNode(t, "C", "-a", nodes[0].addr, "-dns", dns)
	for i := range 200 {
		set(t, last.c, fmt.Sprintf("/services/many/%d", i), client.Missing, fmt.Sprintf("10.0.0.%d:80", i))
	}

	set(t, last.c, "/services/web/a", client.Missing, `{"host":"10.0.0.1","port":80,"priority":1,"weight":512}`)
	for _, n := range nodes {
		n.Kill()
	}

	poll.UntilNil(t, "web.doozer has its address", func() error {
		if got := dig(t, dns, "web.doozer"); !slices.Equal([]string{"10.0.0.1"}, got) {
			return fmt.Errorf("it has %v", got)
		}
		return nil
	})
	assert.Equal(t, []string{"1_512_80_10-0-0-1-80.web.doozer."}, dig(t, dns, "_web._tcp.doozer", "SRV"))
	assert.Equal(t, 200, len(dig(t, dns, "many.doozer"))) // by TCP
}

// fetch returns the body of an answer with status 200.
func fetch(url string) (string, error) {
	hc := &http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := hc.Get(url)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(body), err
}
