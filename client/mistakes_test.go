package client

import (
	"context"
	"errors"
	"iter"
	"log"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/internal/test/kit/virtual"
)

// captureDefaultLog returns a function that returns the lines of slog.Default(), and lets the process
// forget them. Tests that use it cannot be parallel.
func captureDefaultLog(t *testing.T) (take func() string) {
	forgetReported := func() {
		reportedToDefault.mu.Lock()
		defer reportedToDefault.mu.Unlock()
		clear(reportedToDefault.seen)
	}
	forgetReported()
	lines, before, output, flags := new(logBuffer), slog.Default(), log.Writer(), log.Flags()
	slog.SetDefault(slog.New(slog.NewTextHandler(lines, &slog.HandlerOptions{Level: slog.LevelDebug})))
	t.Cleanup(func() {
		slog.SetDefault(before)
		log.SetOutput(output)
		log.SetFlags(flags)
	})
	return func() string {
		forgetReported()
		lines.mu.Lock()
		defer lines.mu.Unlock()
		defer lines.buf.Reset()
		return lines.buf.String()
	}
}

// firstStep returns the error of an iterator's first step, or nil if it is empty.
func firstStep[T any](all iter.Seq2[T, error]) error {
	for _, err := range all {
		return err
	}
	return nil
}

// slipTree are the files that the programs of slips find.
var slipTree = []string{
	"/flags/pay", "true", "/app/max_conns", "9", "/app/pool", "3", "/file", "x",
	"/services/web/a", "10.0.0.1:80", "/services/bad/a", "0.0.0.0:80",
}

// A slip is a mistake that a signature allows. It must give an error or one warning, with the text want.
type slip struct {
	want string
	run  func(ctx context.Context, c *Client) error
}

func loadSlip[T any](want string) slip {
	return slip{want, func(ctx context.Context, c *Client) error { return errorOf(Load(ctx, c, "/app", *new(T))) }}
}

var slips = map[string]slip{
	"Mirror below a file": {"file=/file", func(ctx context.Context, c *Client) error {
		return errorOf(c.Mirror(ctx, "/file/**"))
	}},
	"Mirror.Get outside its glob": {"glob=/flags/** path=/pay", func(ctx context.Context, c *Client) error {
		m, err := c.Mirror(ctx, "/flags/**")
		if _, ok := m.Get("pay"); !ok {
			return errors.New("a relative name is not found")
		}
		m.Get("/pay")
		return err
	}},
	"a client for each call": {"file=/file", func(ctx context.Context, c *Client) error {
		own, err := Config{DialContext: c.cfg.DialContext}.Dial(ctx, c.Addr())
		if err != nil {
			return err
		}
		defer own.Close()
		return firstStep(own.Walk(ctx, "/file/*"))
	}},

	"Services of the parent directory": {"only subdirectories", func(ctx context.Context, c *Client) error {
		return firstStep(c.Services(ctx, "/services"))
	}},
	"Services of a glob": {"it is a glob", func(ctx context.Context, c *Client) error {
		return firstStep(c.Services(ctx, "/services/web/*"))
	}},
	"Services of a glob with instances": {"it is a glob", func(ctx context.Context, c *Client) error {
		return firstStep(c.Services(ctx, "/services/*"))
	}},
	"Barrier at a glob with files": {"it is a glob", func(ctx context.Context, c *Client) error {
		return c.Barrier("/services/*").Wait(ctx)
	}},
	"Discover of the parent directory": {"only subdirectories", func(ctx context.Context, c *Client) error {
		return errorOf(c.Discover(ctx, "/services"))
	}},
	"Discover of an instance": {"/services/web/a is a file", func(ctx context.Context, c *Client) error {
		return errorOf(c.Discover(ctx, "/services/web/a"))
	}},
	"Discover of a glob": {"name a service", func(ctx context.Context, c *Client) error {
		return errorOf(c.Discover(ctx, "/services/web/*"))
	}},
	"Discover of a relative path": {`must begin with "/"`, func(ctx context.Context, c *Client) error {
		return errorOf(c.Discover(ctx, "services/web"))
	}},
	"Discover finds an unusable value": {"all addresses", func(ctx context.Context, c *Client) error {
		return errorOf(c.Discover(ctx, "/services/bad"))
	}},
	"Leader of a file": {"/file is a file", func(ctx context.Context, c *Client) error {
		return errorOf(c.Election("/file").Leader(ctx))
	}},
	"Observe of a glob": {"it is a glob", func(ctx context.Context, c *Client) error {
		return firstStep(c.Election("/flags/*").Observe(ctx))
	}},
	"Barrier at a file": {"/file is a file", func(ctx context.Context, c *Client) error {
		return c.Barrier("/file").Wait(ctx)
	}},

	"Register the address of a listener": {"all addresses", func(ctx context.Context, c *Client) error {
		return errorOf(c.Register(ctx, "/services/new", "a", []byte("[::]:8091")))
	}},
	"Register in the directory of all services": {"<service>/<instance>", func(ctx context.Context, c *Client) error {
		r, err := c.Register(ctx, "/services", "api", []byte("10.0.0.1:80"))
		return errors.Join(err, r.Close(ctx))
	}},
	"Register an id with a slash": {"has a slash", func(ctx context.Context, c *Client) error {
		return errorOf(c.Register(ctx, "/services/new", "eu/a", []byte("10.0.0.1:80")))
	}},
	"Register one id twice": {"another process has registered", func(ctx context.Context, c *Client) error {
		first, _ := c.Register(ctx, "/services/new", "a", []byte("10.0.0.1:80"))
		second, err := c.Register(ctx, "/services/new", "a", []byte("10.0.0.2:80"))
		<-first.Done()
		return errors.Join(err, first.Close(ctx), second.Close(ctx))
	}},
	"RegisterInBackground a relative path": {`must begin with "/"`, func(_ context.Context, c *Client) error {
		return errorOf(c.RegisterInBackground("services/web", "a", []byte("a"), HealthCheck{}))
	}},
	"health check without a unit": {"HealthCheck.Interval is 3ns", func(ctx context.Context, c *Client) error {
		check := HealthCheck{Run: func(context.Context) error { return nil }, Interval: 3}
		return errorOf(c.RegisterChecked(ctx, "/services/new", "a", []byte("10.0.0.1:80"), check))
	}},
	"Config without a unit": {"Config.MaxBackoff is 5ns", func(_ context.Context, c *Client) error {
		return errorOf(Config{MaxBackoff: 5}.Open(c.Addr()))
	}},
	"SetFor without a unit": {"600ns", func(ctx context.Context, c *Client) error {
		return errorOf(c.SetFor(ctx, "/ttl", Clobber, nil, 600))
	}},
	"Close with a lock": {"call Session.Close first", func(ctx context.Context, c *Client) error {
		if s, err := c.NewSession(ctx); err == nil {
			_, _ = s.Lock(ctx, "/locks/left")
		}
		return c.Close()
	}},
	"Close with a registration": {"call Registration.Close first", func(ctx context.Context, c *Client) error {
		_, _ = c.Register(ctx, "/services/left", "a", []byte("10.0.0.1:80"))
		return c.Close()
	}},

	"Decode of a file": {"a file is here", func(ctx context.Context, c *Client) error {
		return errorOf(NewCheckedMirror(ctx, c, "/file/**", Decode(struct{ Pool int }{}, nil)))
	}},
	"Load with a misspelt option": loadSlip[struct {
		Pool int `doozer:",requird"`
	}](`not "requird"`),
	"Decode of a glob with one star": {`"/**" added`, func(ctx context.Context, c *Client) error {
		return errorOf(NewCheckedMirror(ctx, c, "/app/*", Decode(struct{ Pool int }{}, nil)))
	}},

	"Set with a space": {"the character ' '", func(ctx context.Context, c *Client) error {
		return errorOf(c.Set(ctx, "/jobs/daily report", Clobber, nil))
	}},
	"Get of a glob": {"the character '*'", func(ctx context.Context, c *Client) error {
		_, _, err := c.Get(ctx, "/flags/*")
		return err
	}},
	"Get of a directory": {"is a directory", func(ctx context.Context, c *Client) error {
		_, _, err := c.Get(ctx, "/flags")
		return err
	}},
	"Del of a directory": {"is a directory", func(ctx context.Context, c *Client) error {
		return c.Del(ctx, "/flags", Clobber)
	}},
	"Del without a revision": {"revision mismatch", func(ctx context.Context, c *Client) error {
		return c.Del(ctx, "/file", 0)
	}},
	"Commit with an equals sign": {"the character '='", func(ctx context.Context, c *Client) error {
		return errorOf(c.Commit(ctx, new(Txn).Set("/jobs/a=b", Clobber, nil)))
	}},
	"DelRange of a glob": {"the character '*'", func(ctx context.Context, c *Client) error {
		return errorOf(c.Commit(ctx, new(Txn).DelRange(Range{Dir: "/flags/**"}, Clobber)))
	}},
	"Register with an IPv6 address as id": {"the character '['", func(ctx context.Context, c *Client) error {
		return errorOf(c.Register(ctx, "/services/new", "[::1]:80", []byte("[::1]:80")))
	}},
	"Lock with a space": {"the character ' '", func(ctx context.Context, c *Client) error {
		s, _ := c.NewSession(ctx)
		defer s.Close(ctx)
		return errorOf(s.Lock(ctx, "/locks/daily report"))
	}},
	"Walk with a final slash": {`cannot end with "/"`, func(ctx context.Context, c *Client) error {
		return firstStep(c.Walk(ctx, "/flags/"))
	}},
}

// startSlipNode starts a node with slipTree, and returns its address.
func startSlipNode(t *testing.T) string {
	n := startNode(t, steadyConfig())
	c := n.pinnedClient(t)
	for i := 0; i < len(slipTree); i += 2 {
		setFile(t, c, slipTree[i], slipTree[i+1])
	}
	return n.Started.Addr
}

func TestNoSlipIsSilent(t *testing.T) {
	takeLog := captureDefaultLog(t)
	virtual.Run(t, func(t *testing.T) {
		addr := startSlipNode(t)
		for name, slip := range slips {
			c := dialClient(t, Config{}, addr)
			err := slip.run(t.Context(), c)
			if err == nil && !c.conns.IsClosed() {
				err = slip.run(t.Context(), c) // a repetition causes no second warning
			}
			time.Sleep(time.Second)
			c.Close()

			said := takeLog()
			if err != nil {
				said += err.Error() + "\n"
			}
			if strings.Count(said, "\n") != 1 || !strings.Contains(said, slip.want) {
				t.Errorf("%s: want one line with %s, got:\n%s", name, slip.want, said)
			}
		}
	})
}

func TestCorrectProgramIsQuiet(t *testing.T) {
	takeLog := captureDefaultLog(t)
	virtual.Run(t, func(t *testing.T) {
		nodes := startCluster(t, 3, steadyConfig())
		c := dialClient(t, Config{}, nodes[0].Started.Addr)
		waitForNodes(t, c, 3)
		setFile(t, c, "/flags/pay", "true")
		ctx, signal := context.WithCancelCause(t.Context())

		m := require.Value(c.Mirror(ctx, "/flags/**"))(t)
		closed := require.Value(c.Mirror(ctx, "/missing"))(t)
		start, endStart := context.WithTimeout(ctx, time.Minute)
		limited := require.Value(c.Mirror(start, "/flags/*"))(t)
		endStart()
		for range 10 {
			assert.Equal(t, nil, errors.Join(m.Err(), limited.Err()))
		}
		require.Value(c.Watch(ctx, "/flags/pay", 0))(t)
		require.Value(c.Discover(ctx, "/services/none"))(t)
		require.Value(c.Election("/none").Leader(ctx))(t)
		s := newSession(t, c)
		require.Value(s.Lock(ctx, "/locks/a"))(t)
		r := require.Value(c.Register(ctx, "/services/web", "a", []byte("10.0.0.1:80")))(t)
		m.Get("/flags/missing")
		_, _, err := Config{Keepalive: minPeriod, MaxBackoff: minPeriod, GiveUp: time.Microsecond}.resolve(c.Addr())
		assert.Equal(t, nil, errors.Join(err, s.DelayExpiry(ctx, time.Microsecond), c.Barrier("/none").Wait(ctx)))
		assert.Equal(t, nil, errors.Join(firstStep(c.Services(ctx, "web")), firstStep(c.Election("/none").Observe(ctx))))
		require.Value(c.Register(ctx, "/elsewhere", "eu/a", nil))(t).Close(ctx)
		require.Value(Load(ctx, c, "/flags", struct {
			Pay bool `doozer:",required"`
		}{}))(t)
		closed.Close()
		closed.Get("/missing")

		its, _ := nodeOf(t, c, nodes)
		its.Kill(t)
		setFile(t, c, "/flags/pay", "false")

		signal(errors.New("terminated signal received"))
		m.Get("/flags/pay")
		assert.Equal(t, nil, errors.Join(m.Err(), m.Err(), r.Drain(ctx, time.Microsecond), s.Close(ctx), c.Close()))
	})
	assert.Equal(t, "", takeLog())
}

func TestCandidateWithoutPermissionWarnsOnce(t *testing.T) {
	takeLog := captureDefaultLog(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, "a:1")
		w.locked("s")
		cfg := w.config()
		cfg.Log = nil
		c := w.client(cfg, "a:1")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := c.Election("/leader").Run(ctx, nil, func(context.Context, *Leadership) error {
			return errors.New("it leads")
		})
		assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
		c.Close()
		w.serving.Wait()
	})
	said := takeLog()
	assert.Equal(t, 1, strings.Count(said, "\n"), said)
	require.Contains(t, said, `not allowed to join an election" election=/leader`)
}

func TestConfigLogGetsMistakes(t *testing.T) {
	takeLog := captureDefaultLog(t)
	var own strings.Builder
	virtual.Run(t, func(t *testing.T) {
		cfg := Config{Log: slog.New(slog.NewTextHandler(&own, nil))}
		c := dialClient(t, cfg, startSlipNode(t))
		require.Value(c.Mirror(t.Context(), "/file/*"))(t)
		c.Close()
	})
	assert.T(t, strings.Contains(own.String(), "file=/file"), own.String())
	assert.Equal(t, "", takeLog())
}

func TestFirstTimesIsBounded(t *testing.T) {
	var f firstTimes
	for i := range 2 * maxRemembered {
		assert.Equal(t, i < maxRemembered, f.isFirst(strings.Repeat("x", i)))
	}
	assert.Equal(t, maxRemembered, len(f.seen))
}
