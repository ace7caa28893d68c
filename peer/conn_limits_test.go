package peer

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
)

// The limits for clients and unknown connections leave room for other nodes.
func TestLimitsFitOpenFiles(t *testing.T) {
	for _, c := range []struct{ files, asked, clients, strangers int }{
		{1 << 20, 50_000, 50_000, 1024},
		{20_000, 50_000, 15_000, 1024},
		{1024, 50_000, 768, 64},
		{1024, 100, 100, 64},
		{1, 9, 1, 1},
		{64, 50_000, 3, 4},
	} {
		clients, strangers := connLimits(c.files, c.asked)
		assert.Equal(t, []int{c.clients, c.strangers}, []int{clients, strangers}, c)
	}
	assert.T(t, api.OpenFiles() > 100, api.OpenFiles())
}

// A program that sends nonsense to the port of clients does not fill the disk with log lines.
func TestNonsenseLogsLittle(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := start(t, testConfig())
		for range 5 * handshake.LogLines {
			nc, err := virtual.Dialer(t)(t.Context(), "tcp", r.Started.Addr)
			assert.Equal(t, nil, err)
			_, err = io.WriteString(nc, "GET / HTTP/1.1\r\n\r\n")
			assert.Equal(t, nil, err)
			_, _ = io.Copy(io.Discard, nc) // until it is closed; that may be a reset
			nc.Close()
		}
		lines := r.logs.count("connection ended")
		assert.T(t, lines > 0 && lines <= 2*handshake.LogLines, lines)
		assert.Equal(t, int64(5*handshake.LogLines), r.node.counts.Ended.Malformed.Load())
	})
}

// A node that is full of clients takes other nodes all the same, and says how full it is.
func TestFullNodeTakesNodes(t *testing.T) {
	cfg := testConfig()
	cfg.Limits.Clients, cfg.Limits.Watches = 1, 2
	first := start(t, cfg)
	for range 1 + 16 { // 16 more come from this machine
		first.dial(t)
	}

	var err error
	poll.Until(t, "the node answers one more client", func() bool { // a stall of the machine can outlast an attempt
		_, err = client.Config{Pinned: true}.Dial(t.Context(), first.Started.Addr)
		return err == nil || !strings.Contains(err.Error(), "no answer within")
	})
	assert.T(t, errors.Is(err, client.ErrFull), err)
	second := start(t, testConfig(first.Started.Addr))
	poll.Until(t, "they are linked", func() bool { return first.logs.count("msg=linked node="+second.ID) == 1 })
	st, err := first.Started.Local.Status(t.Context())
	assert.Equal(t, nil, err)
	assert.Equal(t, []int{1 + 16, 1, 0, 2}, []int{st.Clients, st.MaxClients, st.Streams, st.MaxStreams})
	assert.T(t, st.RefusesClients(), st)
	assert.Equal(t, st.Clients, first.Started.Local.Limits().Usage().Clients)
}
