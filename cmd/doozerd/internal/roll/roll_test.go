package roll

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/health"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/internal/test/kit/require"
	"github.com/ha/doozer/proto"
)

// site models the machines behind ssh: the members a, b and c, and the backup z. "make maintenance"
// has real ones.
type site struct {
	lock chan struct{} // has a value while the lock is held
	lose chan struct{} // ends its holder

	mu              sync.Mutex
	onDisk, running map[string]string      // the cluster file, by host
	stopped         string                 // a host
	restarts        string                 // their hosts
	silent          bool                   // -may-stop refuses
	finding         func() string          // of -wait; nil: only that of the file "bad"
	crashes         int                    // of each node, so far
	refuses         func(host string) bool // nil: no node is full
	holder          string                 // of the lock
	dead            string                 // a member

	editStatus func(host string, st *proto.Status) // nil: all nodes run the same release
}

func newSite() *site {
	return &site{
		lock: make(chan struct{}, 1), lose: make(chan struct{}), onDisk: map[string]string{}, running: map[string]string{},
	}
}

// config returns a roll of a file. The file "bad" fills the store.
func (s *site) config(text string) Config {
	return Config{
		Path: "prod.cluster", Text: text, BackupText: text, Members: 3, Operator: "ann@laptop",
		Peers: []string{"a:8046", "b:8046", "c:8046"}, Shell: s.run, Out: io.Discard,
		Confirm: func(_ context.Context, risk string) error { return errors.New("declined: " + risk) },
	}
}

func (s *site) run(ctx context.Context, c Command) error {
	line := strings.Join(c.Args, " ")
	if strings.HasPrefix(line, "doozer elect") || strings.HasPrefix(line, "doozer lock") {
		return s.holdLock(ctx, c)
	}
	if !wait.Sleep(ctx, time.Second) {
		return ErrUnreachable
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	unit := map[bool]string{false: "doozerd", true: "doozer-backup"}[c.Host == "z"]
	out := json.NewEncoder(c.Stdout)
	switch {
	case line == "doozer status -o json":
		fmt.Fprintln(c.Stdout, "Welcome!")
		for _, n := range nodesOf("am bm cm", "z") {
			n.Says.Version, n.Says.Rights = "v1", proto.RightsAdmin
			if s.editStatus != nil {
				s.editStatus(hostOf(n.Addr), n.Says)
			}
			if s.refuses != nil && s.refuses(hostOf(n.Addr)) {
				n.Says.Refused = 1
			}
			if hostOf(n.Addr) == s.dead {
				n.Says = nil
			}
			_ = out.Encode(n) // a buffer does not fail
		}
	case strings.HasSuffix(line, " -v"):
		fmt.Fprintln(c.Stdout, c.Args[0], "v1 (linux)")
	case strings.HasPrefix(line, "doozer leader"):
		fmt.Fprint(c.Stdout, s.holder)
	case strings.HasPrefix(line, "doozerd join -dry-run"):
		text, err := io.ReadAll(c.Stdin)
		if old := s.onDisk[c.Host]; string(text) != old {
			fmt.Fprintf(c.Stdout, "- dns: %s (was %s)\n", cmp.Or(string(text), "removed"), cmp.Or(old, "not set"))
		}
		if string(text) != s.running[c.Host] {
			fmt.Fprintln(c.Stdout, "A restart is needed.")
		}
		return err
	case strings.HasPrefix(line, "doozer status"):
		return out.Encode(s.verdict(slices.Contains(c.Args, "-wait")))
	case strings.HasSuffix(line, "ActiveState "+unit):
		fmt.Fprintln(c.Stdout, "A message of sudo.\n"+map[bool]string{false: "active", true: "inactive"}[c.Host == s.stopped])
	case strings.HasSuffix(line, "NRestarts "+unit):
		fmt.Fprintf(c.Stdout, "NRestarts=%d\n", s.crashes)
	case strings.HasPrefix(line, "doozerd join -due") && slices.Contains(c.Args, "-backup") == (c.Host == "z"):
		text, err := io.ReadAll(c.Stdin)
		if s.onDisk[c.Host] = string(text); string(text) != s.running[c.Host] {
			fmt.Fprintln(c.Stdout, "restart", unit)
		}
		return err
	case strings.HasSuffix(line, "systemctl restart "+unit):
		s.running[c.Host], s.restarts = s.onDisk[c.Host], s.restarts+c.Host
	default:
		return fmt.Errorf("unexpected: %s", line)
	}
	return nil
}

func (s *site) verdict(whole bool) health.Clearance {
	said := ""
	if s.silent {
		said = "silent"
	} else if s.dead != "" {
		said = map[bool]string{false: "needed", true: "silent"}[whole]
	} else if whole && slices.Contains([]string{s.running["a"], s.running["b"], s.running["c"]}, "bad") {
		said = "full"
	} else if whole && s.finding != nil {
		said = s.finding()
	}
	return health.Clearance{OK: said == "", State: health.Well, Obstacles: obstacles(said)}
}

func (s *site) holdLock(ctx context.Context, c Command) error {
	select {
	case s.lock <- struct{}{}:
		defer func() { <-s.lock }()
	case <-ctx.Done():
		return ErrUnreachable
	}
	s.mu.Lock()
	s.holder = c.Args[5]
	s.mu.Unlock()
	fmt.Fprintln(c.Stdout, lockedLine)
	for ctx.Err() == nil {
		select {
		case <-s.lose:
			return errors.New("exit status 75")
		default:
		}
		if _, err := c.Stdin.Read(make([]byte, 1)); err != nil {
			break
		}
	}
	return nil
}

// inVirtualTime runs a test with a new site, whose lock has to be free at the end.
func inVirtualTime(t *testing.T, test func(t *testing.T, s *site)) {
	synctest.Test(t, func(t *testing.T) {
		s := newSite()
		test(t, s)
		assert.Equal(t, 0, len(s.lock))
	})
}

func TestInterruptedRollContinues(t *testing.T) {
	for seconds := range 70 {
		inVirtualTime(t, func(t *testing.T, s *site) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Duration(seconds)*time.Second+time.Millisecond)
			defer cancel()
			if err := Run(ctx, s.config("new")); err != nil {
				require.Contains(t, err.Error(), "interrupted")
			}
			assert.Equal(t, nil, Run(t.Context(), s.config("new")))
			assert.Equal(t, "zabc", s.restarts, seconds)
		})
	}
}

func TestBadChangeReachesOneNode(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		for _, want := range []string{"new since the restart of a: full", "declined: Some nodes already run"} {
			said := fmt.Sprint(Run(t.Context(), s.config("bad")))
			require.Contains(t, said, want)
			require.Contains(t, said, "To go back")
			assert.Equal(t, "za", s.restarts)
		}
		assert.Equal(t, nil, Run(t.Context(), s.config("")))
		assert.Equal(t, "zaza", s.restarts)
	})
}

func TestFindingsThatRollsCause(t *testing.T) {
	for name, c := range map[string]struct {
		cause      string
		from, to   int // the numbers of restarts with which status reports it; the first is the backup's
		crashes    int
		inRotation bool
		haltsAt    string
	}{
		"a third attempt":        {cause: "restarts", from: 2, to: 3},
		"a crash loop":           {cause: "restarts", from: 2, to: 3, crashes: 3, haltsAt: "a"},
		"an old crash loop":      {cause: "restarts", to: 3, crashes: 3},
		"a rotation begins":      {cause: "rotation", from: 2, to: 4, inRotation: true},
		"a rotation ends":        {cause: "rotation", to: 3},
		"old secrets return":     {cause: "rotation", from: 3, to: 4, haltsAt: "b"},
		"the timing changes":     {cause: "timing", from: 2, to: 3},
		"the timing stays apart": {cause: "timing", from: 2, to: 4, haltsAt: "c"},
		"the timing was apart":   {cause: "timing", to: 4},
	} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			s.crashes = 1 // long ago
			s.finding = func() string {
				if n := len(s.restarts); n < c.from || n > c.to {
					return ""
				}
				s.crashes += c.crashes
				return c.cause
			}
			cfg := s.config("new")
			cfg.InRotation = c.inRotation
			if err := Run(t.Context(), cfg); c.haltsAt == "" {
				assert.Equal(t, nil, err, name)
			} else {
				require.Contains(t, fmt.Sprint(err), "new since the restart of "+c.haltsAt+": "+c.cause)
			}
		})
	}
}

func TestSecondRollWaits(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		var rolls sync.WaitGroup
		for _, text := range []string{"first", "second"} {
			rolls.Go(func() { assert.Equal(t, nil, Run(t.Context(), s.config(text))) })
			time.Sleep(3 * time.Second)
		}
		rolls.Wait()
		assert.Equal(t, "zabczabc", s.restarts)

		s.lock <- struct{}{}
		cfg := s.config("third")
		cfg.NoLock = true
		assert.Equal(t, nil, Run(t.Context(), cfg))
		<-s.lock
	})
}

func TestNoRestartAfterLossOfLock(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		done := make(chan error)
		go func() { done <- Run(t.Context(), s.config("new")) }()
		time.Sleep(4 * time.Second)
		go func() { s.lose <- struct{}{} }()
		s.lock <- struct{}{}
		time.Sleep(time.Hour)
		s.mu.Lock()
		assert.Equal(t, "", s.restarts)
		s.mu.Unlock()
		<-s.lock
		assert.Equal(t, nil, <-done)
		assert.Equal(t, "zabc", s.restarts)
	})
}

func TestStoppedServiceGetsNoFile(t *testing.T) {
	for host, want := range map[string]string{"b": "zac", "z": "abc"} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			s.stopped = host
			cfg := s.config("new")
			require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "-without "+host)
			assert.Equal(t, 0, len(s.onDisk))
			cfg.Without = []string{host}
			assert.Equal(t, nil, Run(t.Context(), cfg))
			assert.Equal(t, []string{want, ""}, []string{s.restarts, s.onDisk[host]})
		})
	}
}

// A member can die while a question is open.
func TestLateConsentIsCheckedAgain(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		s.running = map[string]string{"z": "bad", "a": "bad"}
		cfg := s.config("bad")
		cfg.Confirm = func(context.Context, string) error {
			time.Sleep(time.Hour)
			s.silent = true
			return nil
		}
		require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "b may not stop")
		assert.Equal(t, "", s.restarts)
	})
}

// mustRoll returns the output of a roll that succeeds.
func mustRoll(t *testing.T, cfg Config) string {
	t.Helper()
	var out strings.Builder
	cfg.Out = &out
	assert.Equal(t, nil, Run(t.Context(), cfg), &out)
	return out.String()
}

// before returns a shell that calls a hook before each command. An error takes the command's place.
func (s *site) before(hook func(host, line string) error) Shell {
	return func(ctx context.Context, c Command) error {
		if err := hook(c.Host, strings.Join(c.Args, " ")); err != nil {
			return err
		}
		return s.run(ctx, c)
	}
}

func TestIdleStepsPrintNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		s.onDisk["b"], s.running["b"] = "old", "old"
		_, steps, _ := strings.Cut(mustRoll(t, s.config("")), "\n[")
		assert.Equal(t, "3/4] b\n  systemctl restart doozerd\n  It is ready.\nDone: all machines run with prod.cluster.\n", steps)
	})
}

func TestRemovalIsShownFirst(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		mustRoll(t, s.config("new"))
		cfg := s.config("")
		cfg.Attended = true
		require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "declined: This roll removes values of: dns")

		s.lock <- struct{}{} // a dry run needs none
		cfg.DryRun = true
		require.Contains(t, mustRoll(t, cfg), "Changes:\n  dns: removed (was new), at z, a, b, c\nThis roll removes")
		cfg.Strict = true
		require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "-strict")
		<-s.lock
		assert.Equal(t, map[string]string{"a": "new", "b": "new", "c": "new", "z": "new"}, s.onDisk)

		require.Contains(t, mustRoll(t, s.config("")), "This roll removes")
		assert.Equal(t, "zabczabc", s.restarts)
	})
}

func TestLastLineSeesLateChange(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		cfg := s.config("new")
		cfg.Shell = s.before(func(host, line string) error {
			if host == "c" && strings.Contains(line, "-due") {
				s.running["a"] = "other"
			}
			return nil
		})
		assert.T(t, strings.HasSuffix(mustRoll(t, cfg), "\nDone, but a restart is due at a.\n"))
		cfg.Strict = true
		require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "-strict")
	})
}

func TestFaultOfHostChangesNothing(t *testing.T) {
	for _, c := range []struct {
		hosts, command string
		err            error
		says, never    string
	}{
		{"abcz", "", errors.New("exit status 1"), "sudo without a password", "-no-lock"},
		{"c", "", errors.New("exit status 1"), "ssh -T c sudo", "-without"},
		{"abcz", "", ErrUnreachable, "at a: ssh has failed", "-no-lock"},
		{"c", "", ErrUnreachable, "add -without c", "password"},
		{"c", "doozerd join", errors.New("refused"), "at c: refused", "password"},
		{"abc", "doozer status", errors.New("no quorum"), "add -no-lock", "password"},
	} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			cfg := s.config("new")
			cfg.Shell = s.before(func(host, line string) error {
				if strings.Contains(c.hosts, host) && strings.HasPrefix(line, c.command) {
					return c.err
				}
				return nil
			})
			said := fmt.Sprint(Run(t.Context(), cfg))
			require.Contains(t, said, c.says)
			assert.T(t, !strings.Contains(said, c.never) && len(s.onDisk) == 0, said)
		})
	}
}

// A strict sudoers file lists only these commands, which a roll cannot do without.
func TestRollWithListedCommands(t *testing.T) {
	listed := regexp.MustCompile(`^(doozer status -o json.*|doozerd join -due( -backup)? -|` +
		`doozer lock -lease 2m /ctl/roll sh -c echo locked; .*|timeout 15m systemctl (restart|reload) \S+|` +
		`systemctl show (--value --property=ActiveState|--property=NRestarts) \S+)$`)
	inVirtualTime(t, func(t *testing.T, s *site) {
		cfg, isDown := s.config("new"), false
		cfg.Shell = s.before(func(_, line string) error {
			if !listed.MatchString(line) || isDown && line == "doozer status -o json" {
				return errors.New("exit status 1")
			}
			return nil
		})
		dryRun, strict := cfg, cfg
		dryRun.DryRun, strict.Strict = true, true
		for _, needsPreview := range []Config{dryRun, strict} {
			require.Contains(t, fmt.Sprint(Run(t.Context(), needsPreview)), "sudo doozerd -v")
		}
		assert.Equal(t, 0, len(s.onDisk))

		said := mustRoll(t, cfg)
		require.Contains(t, said, `Warning at z, a, b, c: sudo refuses the preview`)
		assert.T(t, strings.HasSuffix(said, "\nDone: all machines run with prod.cluster.\n"), said)
		assert.Equal(t, "zabc", s.restarts)

		isDown = true
		require.Contains(t, fmt.Sprint(Run(t.Context(), cfg)), "add -no-lock")
	})
}

func TestReleaseFollowsGreeting(t *testing.T) {
	assert.Equal(t, "v1.10.0", parseRelease("Production host: take care\ndoozerd v1.10.0\n"))
}

type exitStatus int

func (s exitStatus) ExitCode() int { return int(s) }

func (s exitStatus) Error() string { return fmt.Sprint("exit status ", int(s)) }

func TestOnlyDeniedPreviewIsSkipped(t *testing.T) {
	for _, want := range []struct {
		status         exitStatus
		said, restarts string
	}{
		{1, "sudo: a password is required", "zabc"},
		{1, "sudo: unable to resolve host\ndoozerd: another cluster", ""},
		{2, "fatal error: out of memory", ""},
	} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			cfg := s.config("new")
			shell := cfg.Shell
			cfg.Shell = func(ctx context.Context, c Command) error {
				if !slices.Contains(c.Args, "-dry-run") {
					return shell(ctx, c)
				}
				fmt.Fprintln(c.Stderr, want.said)
				return want.status
			}
			err := Run(t.Context(), cfg)
			assert.Equal(t, []any{want.restarts, want.restarts == ""}, []any{s.restarts, err != nil}, err)
		})
	}
}

func TestRollSaysWhatItWaitsFor(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		cfg := s.config("new")
		cfg.Shell = s.before(func(host, line string) error {
			if host == "b" && strings.Contains(line, "systemctl restart") {
				time.Sleep(10 * time.Minute)
			}
			return nil
		})
		var first sync.WaitGroup
		defer first.Wait()
		first.Go(func() { assert.Equal(t, 10, strings.Count(mustRoll(t, cfg), "doozerd hands over")) })
		time.Sleep(time.Minute)
		require.Contains(t, mustRoll(t, s.config("new")), "Waiting for another roll, by ann@laptop.")
	})
}

func TestBackupGetsOnlyItsText(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		cfg := s.config("key")
		cfg.BackupText = "less"
		require.Contains(t, mustRoll(t, cfg), "dns: less (was not set), at z\n")
		assert.Equal(t, "less", s.onDisk["z"])
	})
}

// A roll that raises the limit ends the refusals node by node. One that lowers it reaches one node.
func TestFullNodes(t *testing.T) {
	for fullWith, want := range map[string]string{"": "zabc", "new": "za"} {
		inVirtualTime(t, func(t *testing.T, s *site) {
			s.refuses = func(host string) bool { return s.running[host] == fullWith }
			s.finding = func() (said string) {
				for _, host := range []string{"a", "b", "c"} {
					if s.refuses(host) {
						said = cmp.Or(said, "refuses:") + host
					}
				}
				return said
			}
			err := Run(t.Context(), s.config("new"))
			assert.Equal(t, want, s.restarts, err)
			assert.Equal(t, fullWith == "", err == nil, err)
		})
	}
}

func TestUnplannedChangeIsPrinted(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		cfg := s.config("")
		cfg.Shell = func(ctx context.Context, c Command) error {
			if c.Host == "b" && slices.Contains(c.Args, "-due") {
				fmt.Fprintln(c.Stderr, "- hosts: removed (was x)")
			}
			return s.run(ctx, c)
		}
		require.Contains(t, mustRoll(t, cfg), "[3/4] b\n  not in the plan: hosts: removed")
	})
}

func TestRollThatMustHaltWritesNothing(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		s.dead = "c"
		cfg := s.config("new")
		cfg.Without = []string{"c"}
		for _, cfg.DryRun = range []bool{true, false} {
			begun := time.Now()
			said := fmt.Sprint(Run(t.Context(), cfg))
			require.Contains(t, said, "a may not stop: needed")
			require.Contains(t, said, "Nothing was changed")
			assert.Equal(t, []any{0, cfg.DryRun}, []any{len(s.onDisk), time.Since(begun) < clearWait})
		}

		cfg.Text, cfg.BackupText = "", "new" // no member has to restart
		mustRoll(t, cfg)
		assert.Equal(t, "z", s.restarts)
	})
}

func TestRollWaitsForQuorumBeforeItWrites(t *testing.T) {
	inVirtualTime(t, func(t *testing.T, s *site) {
		s.silent = true
		cfg := s.config("new")
		cfg.DryRun = true
		require.Contains(t, mustRoll(t, cfg), "Warning: a may not stop: silent. If that lasts, the roll halts.")

		looks := 0
		cfg.DryRun, cfg.Shell = false, s.before(func(_, line string) error {
			if strings.Contains(line, "-may-stop") && s.silent {
				assert.Equal(t, 0, len(s.onDisk))
				looks++
				s.silent = looks < 3
			}
			return nil
		})
		mustRoll(t, cfg)
		assert.Equal(t, "zabc", s.restarts)
	})
}
