package client

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"path"
	"strings"
	"sync"
	"time"
)

// This file finds the mistakes of a program. Most are errors. A mistake is only a warning if the result of
// the call is right nevertheless.

// maxRemembered bounds a firstTimes. So a client makes at most that many extra requests to look for
// mistakes, and a process prints at most that many warnings without Config.Log.
const maxRemembered = 256

// firstTimes remembers up to maxRemembered keys.
type firstTimes struct {
	mu   sync.Mutex
	seen map[string]struct{}
}

// isFirst reports whether a key is new, and remembers it. Once the set is full, no key is new.
func (f *firstTimes) isFirst(key string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if _, isSeen := f.seen[key]; isSeen || len(f.seen) >= maxRemembered {
		return false
	}
	if f.seen == nil {
		f.seen = make(map[string]struct{})
	}
	f.seen[key] = struct{}{}
	return true
}

// mistakeLog receives the warnings about a client that need a person, and that no call returns.
type mistakeLog struct {
	log      *slog.Logger // the program's Config.Log; nil stands for slog.Default()
	reported firstTimes   // the mistakes that log has received
	checked  firstTimes   // the arguments that have been looked up in the tree
}

// reportedToDefault has the mistakes that slog.Default() has received. All clients share it, because some
// programs dial for each request.
var reportedToDefault firstTimes

func (l *mistakeLog) logger() *slog.Logger { return cmp.Or(l.log, slog.Default()) }

// warn reports an event whose caller limits how often it repeats. The default logger gets equal events
// only once.
func (l *mistakeLog) warn(msg string, args ...any) {
	if l.log == nil {
		l.warnOnce(msg, args...)
	} else {
		l.log.Warn(msg, args...)
	}
}

// warnOnce reports a mistake, unless it was reported before.
func (l *mistakeLog) warnOnce(msg string, args ...any) {
	l.warnFirst(fmt.Sprint(msg, args), msg, args...)
}

// warnOfKind reports only the first mistake with a message. The arguments are an example.
func (l *mistakeLog) warnOfKind(msg string, args ...any) { l.warnFirst(msg, msg, args...) }

// warnFirst reports only the first mistake with a key.
func (l *mistakeLog) warnFirst(key, msg string, args ...any) {
	reported := &l.reported
	if l.log == nil {
		reported = &reportedToDefault
		msg = "doozer: " + msg // the default logger also has the lines of the program and other libraries
	}
	if reported.isFirst(key) {
		l.logger().Warn(msg, args...)
	}
}

// shouldCheck reports whether an argument is worth a request that may reveal a mistake.
func (l *mistakeLog) shouldCheck(ctx context.Context, kind, argument string) bool {
	return l.logger().Enabled(ctx, slog.LevelWarn) && l.checked.isFirst(kind+argument)
}

// minPeriod is the shortest period at which a client repeats a request or a check. It limits the load that one
// client causes.
const minPeriod = time.Millisecond

// checkPeriod returns an error for a period below minPeriod. Zero and negative values select a default.
func checkPeriod(name string, d time.Duration) error {
	if d > 0 && d < minPeriod {
		return fmt.Errorf("%s is %v, and the minimum is %v", name, d, minPeriod)
	}
	return nil
}

// checkGlob warns if a glob selects the files below a file, and so can match none. opts are those of the
// read that has found no file.
func (c *Client) checkGlob(ctx context.Context, glob string, opts ...ReadOption) {
	log, path := c.cfg.mistakes, strings.TrimSuffix(strings.TrimSuffix(glob, "/**"), "/*")
	if path == "" || path == glob || hasWildcard(path) || !log.shouldCheck(ctx, "glob", glob) {
		return
	}
	if _, rev, err := c.Stat(ctx, path, append([]ReadOption{Local()}, opts...)...); err == nil && rev > 0 {
		log.warnFirst(path, "a glob selects the files below a file, so it matches none", "glob", glob, "file", path)
	}
}

var errGlobForDir = fmt.Errorf("%w: it is a glob: name the directory", ErrBadPath)

// checkEmptyDir returns an error if dir cannot be the path of a service, an election or a barrier. The
// caller has found no file directly in dir at the revision of view, and would take that for an empty list.
// For a directory with only subdirectories that is right, so it only causes a warning.
func (c *Client) checkEmptyDir(ctx context.Context, dir string, view *View) error {
	if hasWildcard(dir) {
		return errGlobForDir
	}
	if view.Len() > 0 || view.rev == 0 {
		return nil
	}
	switch entries, rev, err := c.Stat(ctx, dir, view.readOption()); {
	case err != nil:
	case rev > 0:
		return fmt.Errorf("%w: %s is a file", ErrNotDir, dir)
	case rev == Dir && entries > 0:
		c.cfg.mistakes.warnOnce("the directory of a service, an election or a barrier has only subdirectories",
			"path", dir)
	}
	return nil
}

// fullPath returns the path that a name without a leading slash has in the directory of the mirror's glob.
func (v *View) fullPath(name string) string {
	m := v.mirror
	if m == nil || !m.heals || strings.HasPrefix(name, "/") {
		return name
	}
	dir := m.glob
	if !m.client.meansBelow(dir) {
		dir = m.pattern.Dir()
	} else if _, isFile := v.find(dir); isFile {
		dir = path.Dir(dir)
	}
	return strings.TrimSuffix(dir, "/") + "/" + name
}

// checkCovered warns if the program looks for a path that the mirror can never have.
func (m *Mirror) checkCovered(path string) {
	if m == nil || m.mistakes == nil || m.pattern.Match(path) && !hasWildcard(path) {
		return
	}
	if !m.isMissReported.Swap(true) {
		m.mistakes.warnOnce("a mirror is asked for a path that its glob does not match", "glob", m.glob, "path", path)
	}
}
