package extremes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// The files of the light user.
const (
	lightInbox   = lightDir + "/inbox/next" // its watches wait for this file
	lightOldFile = lightDir + "/old"        // has had the values 0 and 1
)

// lightValue returns values of one length, because a write that enlarges no file is never refused.
func lightValue(n int) string { return fmt.Sprintf("value-%06d", n) }

const (
	// patience is how long a client waits for a node that neither answers nor refuses.
	patience = 30 * time.Second
	// watchDelay is how long a change may take to reach a watch, after its write was answered. In virtual time, only
	// the node's own pauses add to that.
	watchDelay = 250 * time.Millisecond
)

// lightUser is the everyday calls of the bystander. Its clients are pinned and repeat nothing, so it notices each
// refusal and each lost connection.
type lightUser struct {
	cluster *Cluster
	db      *client.Client
	watches map[string]*client.Watch // by their globs
	writes  int
}

// errand is a call that the light user repeats. The pause doubles each time.
type errand struct {
	name  string
	pause time.Duration
	run   func(context.Context) error
}

func (c *Cluster) newLightUser() *lightUser {
	u := &lightUser{cluster: c, watches: make(map[string]*client.Watch)}
	var err error
	u.db, err = u.dial(c.t.Context())
	assert.Equal(c.t, nil, err)
	c.t.Cleanup(func() { u.db.Close() })

	globs := []string{lightInbox, lightDir + "/inbox/**"}
	// The manual lets watches of other globs end if a change has left the history before it is compared.
	if c.historyBytes > shortHistory {
		globs = append(globs, "/*/*/next", "/**/next")
	}
	for _, glob := range globs {
		u.watches[glob], err = u.db.Watch(c.t.Context(), glob, c.census.rev+1)
		assert.Equal(c.t, nil, err)
	}
	return u
}

func (u *lightUser) dial(ctx context.Context) (*client.Client, error) {
	cfg := u.cluster.clientConfig(bystander + ":" + Secret)
	cfg.Pinned = true
	return cfg.Dial(ctx, u.cluster.Nodes[0].Addr)
}

func (u *lightUser) errands() []errand {
	const often, rarely = 25 * time.Millisecond, 1200 * time.Millisecond
	list := []errand{
		{"a write, and its watches", often, u.writeAndWatch},
		{"a read", often, func(ctx context.Context) error { return readOldFile(ctx, u.db, 1) }},
		{"a new client", rarely, u.walkAsNewClient},
		{"the log", rarely, u.readLog},
	}
	if u.cluster.disk != nil {
		list = append(list, errand{"the past", rarely, func(ctx context.Context) error {
			return readOldFile(ctx, u.db, 0, client.Past(u.cluster.lightRev))
		}})
	}
	return append(list, errand{"HTTP", rarely, u.readOverHTTP})
}

// work repeats all errands until a channel is closed. It returns the first error of each.
func (u *lightUser) work(ended <-chan struct{}) error {
	errands := u.errands()
	errs := make([]error, len(errands))
	var working sync.WaitGroup
	for i, e := range errands {
		working.Go(func() { errs[i] = u.repeat(e, ended) })
	}
	working.Wait()
	return errors.Join(errs...)
}

func (u *lightUser) repeat(e errand, ended <-chan struct{}) error {
	for pause := e.pause; ; pause *= 2 {
		begun := time.Now()
		ctx, cancel := context.WithTimeout(u.cluster.t.Context(), patience)
		err := e.run(ctx)
		if cancel(); err != nil {
			return fmt.Errorf("light: %s, after %v: %w", e.name, time.Since(begun), err)
		}
		select {
		case <-ended:
			return nil
		case <-time.After(pause):
		}
	}
}

func (u *lightUser) writeAndWatch(ctx context.Context) error {
	u.writes++
	rev, err := u.db.Set(ctx, lightInbox, client.Clobber, []byte(lightValue(u.writes)))
	if err != nil {
		return err
	}
	written := time.Now()
	for glob, w := range u.watches {
		late := time.AfterFunc(time.Until(written.Add(watchDelay)), w.Close)
		ev, err := w.Next()
		switch {
		case !late.Stop():
			return fmt.Errorf("the change has not reached the watch of %s within %v", glob, watchDelay)
		case err != nil:
			return fmt.Errorf("the watch of %s: %w", glob, err)
		case ev.Rev != rev:
			return fmt.Errorf("the watch of %s has revision %d; want %d", glob, ev.Rev, rev)
		}
	}
	return nil
}

func readOldFile(ctx context.Context, db *client.Client, want int, opts ...client.ReadOption) error {
	value, _, err := db.Get(ctx, lightOldFile, opts...)
	if err == nil && string(value) != lightValue(want) {
		return fmt.Errorf("the value is %q; want %q", value, lightValue(want))
	}
	return err
}

func (u *lightUser) walkAsNewClient(ctx context.Context) error {
	db, err := u.dial(ctx)
	if err != nil {
		return err
	}
	defer db.Close()
	files := 0
	for _, err := range db.Walk(ctx, lightDir+"/**") {
		if files++; err != nil {
			return err
		}
	}
	if files != 2 {
		return fmt.Errorf("a walk has %d files; want 2", files)
	}
	return nil
}

func (u *lightUser) readLog(ctx context.Context) error {
	page, err := u.db.Log(ctx, lightOldFile, proto.LogFilter{Detail: 100})
	if err == nil && u.cluster.disk != nil && len(page.Changes) != 2 && !page.More {
		return fmt.Errorf("it has %d changes, and lacks %q; want 2", len(page.Changes), page.Missing)
	}
	return err
}

// readOverHTTP calls the routes that the web UI needs for the user's files.
func (u *lightUser) readOverHTTP(ctx context.Context) error {
	for _, q := range []struct{ target, want string }{
		{"/v1/files" + lightOldFile, lightValue(1)},
		{"/v1/export?path=" + lightDir, "old"},
		{"/v1/search?text=value&glob=" + lightDir + "/**", lightOldFile},
		{"/v1/changes?limit=1&glob=" + lightInbox, "{"},
		{"/v1/sessions", heldLock},
		{"/v1/services?service=none", "{"},
	} {
		body, err := u.cluster.fetch(ctx, bystander, q.target)
		if err == nil && !bytes.Contains(body, []byte(q.want)) {
			err = fmt.Errorf("the answer lacks %q: %.200s", q.want, body)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", q.target, err)
		}
	}
	return nil
}

// backupUser may read everything.
const backupUser = "backup"

// backUp reads the whole tree at one revision, steadily over about a time. It returns an error unless that finishes.
func (c *Cluster) backUp(span time.Duration) error {
	answers := &Answers{rate: max(int(float64(c.census.tree)/span.Seconds()), 100<<10)}
	conn, err := c.dialTCP(c.Nodes[0].Addr, backupUser, answers)
	if err != nil {
		return fmt.Errorf("light: a backup cannot connect: %w", err)
	}
	defer conn.Close()
	if _, err := conn.write(&request{Verb: proto.Request_WALK.Enum(), Path: new("/**")}); err != nil {
		return fmt.Errorf("light: a backup cannot begin: %w", err)
	}
	for begun := time.Now(); answers.ended.Load()+answers.closed.Load() == 0 && time.Since(begun) < span+patience; {
		time.Sleep(50 * time.Millisecond)
	}
	if answers.ended.Load() == 0 || answers.refusal.Load() != nil {
		return fmt.Errorf("light: a backup that reads %d bytes a second has not finished: %v", answers.rate, answers)
	}
	return nil
}
