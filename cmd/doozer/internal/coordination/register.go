package coordination

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"path"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/subcmd"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/cli"
	"github.com/ha/doozer/internal/meta/services"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/text/quantity"
)

// RegisterVerb is "doozer register".
var RegisterVerb = subcmd.Verb{
	Name: "register", Args: "<path> <value> <command...>", Min: 2, Max: 2,
	Runs: true, SurvivesOutage: true, GroupFlags: addSessionFlags,
	Brief: "register a service while it runs",
	Help: `Keeps the value, usually an address, in the file while the command runs. The
file is deleted when the command exits, or doozer or its machine dies. The path
web/a stands for /services/web/a.

    $ doozer register /services/web/a 10.0.0.1:80 ./server

With a health check, the file exists only while the service is healthy.
Otherwise /ctl/unhealthy/<path> says why.

    $ doozer register -check-http http://10.0.0.1:80/health \
        /services/web/a 10.0.0.1:80 ./server

- Below /services, an address to which no caller can connect, such as
  0.0.0.0:80, is refused. Other values that callers cannot use get a warning.
- -check-http needs a 2xx status; redirects fail. -check runs in a shell, and
  its leftover processes are killed.
- With -check-warn 1,429, exit status 1 and HTTP status 429 mean "warning, and
  still listed", as in Consul. Without it, each failure counts.
- Keep a secret header in a file, and give -check-header @file. That file and
  the one of -check-ca are read for each check. With a header other than Host,
  a reason omits the text of the service's answer.
- Several checks run in their order, and all must pass or warn. They share the
  other -check flags, so each -check-http gets all headers.
- -meta turns the value into JSON with metadata, which callers can read. See
  "doozer help doc/service-reference.md#metadata".
- Shutdown is graceful: on SIGTERM, SIGINT or -stop-signal, doozer deletes the
  file, waits for -drain, and then signals the command. See
  "doozer help doc/guide-deployment.md".
- "doozer drain" unlists the service, and leaves the command running.
- "doozer services -gone" shows how the command has ended.
- A command that ignores SIGINT is listed again after -grace, except with
  -stop-signal INT.
- The file survives an outage of the cluster. If the session is lost, the
  command keeps running, and is registered again.
- Without -start-anyway, the command starts only when the cluster serves, and
  allows the registration. After the start, doozer reports a refusal, and keeps
  trying. It also waits while all nodes are too old for it.
- If another process has registered the path, the command starts first. It takes
  the path over when it has run for 3 s, and passes its checks. With the same
  address, or an unusable one, it waits until the path is free.
- After a kill, the restarted command takes the path as soon as the old session
  has missed its renewals, and the checks pass. So the service stays listed.
- Exit status 75: another process registered the path, and the command was
  stopped.
- See also "doozer help commands".
`,
	Setup: func(fs *flag.FlagSet) subcmd.Action {
		var s service
		s.health.addFlags(fs, "list the service", "unlist the service")
		fs.Func("meta", "add this `key=value` to the instance's metadata; repeatable", s.addMeta)
		fs.Func("drain", "wait this `time` between unlisting the service and stopping the command", s.setDrain)
		fs.BoolVar(&s.startAnyway, "start-anyway", false,
			"start the command at once, and register it as soon as the cluster serves")
		fs.BoolVar(&s.replace, "replace", false, "take the path from another process at once, which stops its command")
		return s.runRegistered
	},
}

// service is one run of register.
type service struct {
	file        string
	value       []byte
	meta        map[string]string // from -meta
	health      healthFlags
	failure     latestFailure
	drain       time.Duration
	startAnyway bool
	replace     bool
	isUnusable  bool        // DNS, templates or Prometheus would skip the instance: see services.CheckRegistered
	isDrained   atomic.Bool // "doozer drain" has taken the instance out of rotation

	reportMu      sync.Mutex
	isListed      bool // the cluster has confirmed the instance's file
	awaitsListing bool // the service has become healthy, which is reported once it is listed
}

func (s *service) addMeta(pair string) error {
	key, value, hasValue := strings.Cut(pair, "=")
	if key == "" || !hasValue {
		return errors.New("it has the form key=value, as in version=1.2")
	}
	if s.meta == nil {
		s.meta = make(map[string]string)
	}
	s.meta[key] = value
	return nil
}

func (s *service) setDrain(text string) (err error) {
	s.drain, err = quantity.ParseSeconds(text)
	if err == nil && s.drain < 0 {
		err = fmt.Errorf("%.40q is below zero", text)
	}
	return err
}

// runRegistered runs the command while the service is registered.
func (s *service) runRegistered(ctx context.Context, inv *subcmd.Invocation, args []string) error {
	file, err := registeredPath(args[0])
	if err != nil {
		return err
	}
	s.file, s.value = file, []byte(args[1])
	if err := services.CheckConnectable(s.file, s.value); err != nil { // -start-anyway cannot wait for a node's answer
		return subcmd.UsageError(fmt.Sprintf("%s: %v", s.file, err))
	}
	if s.meta != nil {
		if s.value, err = services.AddMeta(s.value, s.meta); err != nil {
			return subcmd.UsageError(fmt.Sprintf("-meta cannot be added to the value: %v", err))
		}
	}
	s.warnOfValue(inv)
	s.health.check.Changed = func(reason error) { s.reportHealth(inv, reason) }
	inv.OnDrain = func(isDrained bool) { s.reportDrain(inv, isDrained) }
	inv.OnListing = func(isListed bool) { s.noteListing(inv, isListed) }
	defer s.health.awaitCommand()
	if err := s.health.chooseCheck(inv); err != nil {
		return err
	}
	s.failure.observe(&s.health.check)

	r, err := s.register(ctx, inv)
	if err != nil {
		return err
	}
	return s.runListed(inv, r)
}

// registeredPath returns the path that the first argument of register stands for.
func registeredPath(arg string) (string, error) {
	switch {
	// "services/web/a" fails here, with an error that suggests the leading slash.
	case strings.HasPrefix(arg, "/"), strings.HasPrefix("/"+arg, services.DefaultDir+"/"):
		return arg, validate.Path(arg, false)
	case strings.Count(arg, "/") == 1 && !strings.HasSuffix(arg, "/"):
		return servicePath(arg)
	}
	return "", subcmd.ErrorLike(client.ErrBadPath,
		`%.100q: name a service and an instance, as in web/a, or a path that begins with "/"`, arg)
}

// warnOfValue warns if the value to register is blank, or if DNS, templates or Prometheus would skip the
// instance because of its value or path, or its metadata because of its size.
func (s *service) warnOfValue(inv *subcmd.Invocation) {
	err := services.CheckRegistered(s.file, s.value)
	s.isUnusable = err != nil
	if strings.TrimSpace(string(s.value)) == "" {
		inv.WarnOfNoValue(string(s.value))
	} else if s.isUnusable {
		inv.Warn("%s is registered anyway, but is unusable: %v", s.file, err)
	} else if _, err := services.ParseMeta(s.value); err != nil && services.IsInstance(s.file, s.value) {
		inv.Warn("%s is registered, but callers get no metadata: %v", s.file, err)
	}
}

// register creates the registration. It returns nil if the command has to start first: see registerInTurn.
func (s *service) register(ctx context.Context, inv *subcmd.Invocation) (*client.Registration, error) {
	if s.startAnyway {
		return nil, subcmd.CheckAddress(inv.ClientConfig(true), inv.Addr)
	}

	if err := inv.Connect(ctx, true); err != nil {
		return nil, err
	}
	var r *client.Registration
	var reportOldNodes sync.Once
	err := inv.StartWithQuorum(ctx, true, func(ctx context.Context) (err error) {
		for {
			r, err = s.registerIfFree(ctx, inv.Client)
			pause := subcmd.Pause
			if errors.Is(err, client.ErrOldNodes) {
				reportOldNodes.Do(func() { inv.Report("%s; waiting", cli.OneLine(err)) })
				pause = refusalPause
			} else if !errors.Is(err, client.ErrNoQuorum) {
				return err
			}
			if !wait.Sleep(ctx, pause) {
				return err
			}
		}
	})
	return r, subcmd.NameRequest("register "+s.file, err)
}

// registerIfFree makes one attempt to register. Without -replace, it returns nil if there is a predecessor.
func (s *service) registerIfFree(ctx context.Context, c *client.Client) (*client.Registration, error) {
	if !s.replace {
		if predecessor, err := s.readPredecessor(ctx, c); predecessor != nil || err != nil {
			return nil, err
		}
	}
	dir, id := path.Split(s.file)
	if s.health.check.Run == nil {
		return c.Register(ctx, dir, id, s.value)
	}
	return c.RegisterChecked(ctx, dir, id, s.value, s.health.check)
}

// registerInBackground creates a registration with a connection of its own, and returns at once. passed is
// true if the health check has just succeeded.
func (s *service) registerInBackground(
	inv *subcmd.Invocation, cfg client.Config, passed bool,
) (*client.Registration, error) {
	cfg.Log = inv.NewReachLog()
	check := s.health.check
	check.Passed = passed
	dir, id := path.Split(s.file)
	return cfg.RegisterInBackground(inv.Addr, dir, id, s.value, check)
}

func (s *service) reportHealth(inv *subcmd.Invocation, reason error) {
	s.reportMu.Lock()
	defer s.reportMu.Unlock()
	s.awaitsListing = false
	switch {
	case reason != nil:
		inv.Report("the service is unhealthy, and not listed: %.500s", cli.OneLine(reason))
	case s.isDrained.Load():
		inv.Report("the service is healthy, but drained")
	default:
		s.awaitsListing = true
		s.reportListedLocked(inv)
	}
}

func (s *service) noteListing(inv *subcmd.Invocation, isListed bool) {
	s.reportMu.Lock()
	defer s.reportMu.Unlock()
	s.isListed = isListed
	s.reportListedLocked(inv)
}

// reportListedLocked reports a service that has become healthy, once the cluster lists it. The cluster can
// refuse that, which the client's log reports.
func (s *service) reportListedLocked(inv *subcmd.Invocation) {
	if !s.awaitsListing || !s.isListed {
		return
	}
	if s.awaitsListing = false; s.isUnusable {
		inv.Report("the service passes its check, and is listed, but unusable")
		return
	}
	inv.Report("the service is healthy, and listed")
}

func (s *service) reportDrain(inv *subcmd.Invocation, isDrained bool) {
	if s.isDrained.Store(isDrained); isDrained {
		inv.Report("the service is drained, and not listed; to put it back: doozer undrain %s", s.file)
		return
	}
	inv.Report("the service is no longer drained")
}
