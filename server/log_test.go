package server

import (
	"context"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/past"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/proto"
)

func (j silentJournal) Log(ctx context.Context, q past.LogQuery) (*past.LogPart, error) {
	j.Asked.Add(1)
	select {
	case <-j.answers:
	case <-ctx.Done():
	}
	return j.Node.Log(ctx, q)
}

// A user that loses a right during a search does not get its result.
func TestLogFollowsNewRules(t *testing.T) {
	j, h := silentJournal{newPast(t, time.Now()), make(chan struct{})}, newTestServer(t)
	secret, err := rights.NewSecret("1", plainSecret)
	assert.Equal(t, nil, err)
	setRule := func(rule string) {
		j.Set(time.Now(), rights.FilePath("u"), secret.String()+"\n"+rule+"\n")
		h.node.Users().Change(nil, j.View)
	}
	setRule("read /b")
	secrets, err := access.New("rw", "ro")
	assert.Equal(t, nil, err)
	h.listen(t, func(cfg *Config) { cfg.Store, cfg.Past, cfg.Secrets = j.Store, past.New(j.Store, j), secrets })
	c := dial(t, h)
	c.send(a(present).value("u:" + plainSecret))
	c.expect("flags 3")

	c.send(a(proto.Request_LOG).path("/b"))
	poll.Until(t, "the journal is asked", func() bool { return j.Asked.Load() > 0 })
	setRule("read /c")
	close(j.answers)
	c.expect("flags 3 OTHER (permission denied)")
}

// A search of the history shares one processor with the other searches among hidden files.
func TestLogRestsAmongHiddenChanges(t *testing.T) {
	w := withLongSearches(t)
	ended, end := context.WithCancel(t.Context())
	end()
	w.user.send(a(proto.Request_LOG).tag(1).path("/**"))
	poll.Until(t, "the user has to rest", func() bool { return !w.pace().Begin(ended) })
	w.user.send(a(cancel).tag(2).otherTag(1))
	w.user.expect("tag 2 flags 3")
}
