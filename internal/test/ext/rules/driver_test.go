package rules

import (
	"context"
	"errors"
	"os"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// The names of the drivers.
const (
	viaTCP        = "tcp"
	viaHTTP       = "http"
	viaCLI        = "doozer"
	viaGo         = "go"
	viaPython     = "python"
	viaTypeScript = "typescript"
)

// A driver is one way to use a cluster. It has no rule of its own: it makes the calls that the manual gives for
// that way. An error from the cluster is a *refusal.
type driver interface {
	write(w write) error
	// walk returns the paths of the files at a path or a glob.
	walk(path string) ([]string, error)
	// watch returns when the watch has begun, at the revision from, or now if that is 0.
	watch(path string, from int64) (next func() (event, error), err error)
	// mirror returns a function that lists the paths in a live copy.
	mirror(path string) (paths func() ([]string, error), err error)
	// lock begins a session, and returns when it holds the lock. A lease of 0 is that of the cluster.
	lock(path string, lease time.Duration) (holder, error)
	register(r registration) (server, error)
	drain(q proto.DrainRequest) error
	// discover returns a function that lists the usable instances in a live copy, by name.
	discover(service string) (instances func() ([]instance, error), err error)
}

// newDriver makes a driver whose calls end with ctx, and whose connections end with the test.
type newDriver func(ctx context.Context, t *testing.T, l login) driver

// login is a user at one node.
type login struct {
	Addr   string `json:"-"`
	HTTP   string `json:"http"` // host:port
	Secret string `json:"secret"`
}

// A write is one call that changes the tree. All forms but asTxn have one step.
type write struct {
	Form  form   `json:"form"`
	Steps []step `json:"steps"`
	Now   bool   `json:"now"` // the holders of the locks that it takes have stopped
}

type form string

const (
	alone     form = "alone"     // the call that sets or deletes one file
	withTTL   form = "ttl"       // the same for a file with a TTL of an hour
	asTxn     form = "txn"       // a transaction
	asDir     form = "directory" // the deletion of a directory
	asSession form = "session"   // the deletion of a session's file, by the call for sessions if there is one
)

func newWrite(f form, steps ...step) write { return write{Form: f, Steps: steps} }

// now returns w for holders that have stopped.
func (w write) now() write {
	w.Now = true
	return w
}

// step is a step of a transaction, with the keys of POST /v1/txn.
type step struct {
	Op    string `json:"op"`
	Path  string `json:"path"`
	Rev   int64  `json:"rev"`
	Value string `json:"value,omitempty"`
}

func set(path, value string) step { return step{"set", path, client.Clobber, value} }
func del(path string) step        { return step{Op: "del", Path: path, Rev: client.Clobber} }
func absent(path string) step     { return step{Op: "check", Path: path, Rev: client.Missing} }

// since returns s as a compare-and-set.
func (s step) since(rev int64) step {
	s.Rev = rev
	return s
}

// An event is a change that a watch reports.
type event struct {
	Op   string `json:"op"` // "set" or "del"
	Path string `json:"path"`
	Rev  int64  `json:"rev"`
}

func newEvent(isDel bool, path string, rev int64) event {
	if isDel {
		return event{"del", path, rev}
	}
	return event{"set", path, rev}
}

// A holder is a program that has taken a lock. It keeps working until a call stops it.
type holder interface {
	release() error
	endSession() error // without a release before it
	hasLost() (bool, error)
}

// registration describes a server.
type registration struct {
	Path  string `json:"path"`
	Value string `json:"value"`
	// HealthFile is a local file. The server's check fails with checkOutput while that file is missing. Without
	// HealthFile, the server has no check.
	HealthFile string `json:"healthFile"`
	// Replaces takes the path from a running server at once. Only the command needs a flag for that.
	Replaces bool `json:"-"`
}

const (
	checkOutput   = "no disk"
	checkInterval = 100 * time.Millisecond
)

// check runs the server's health check.
func (r registration) check() error {
	if _, err := os.Stat(r.HealthFile); err != nil {
		return errors.New(checkOutput)
	}
	return nil
}

// A server is a program that has registered an instance.
type server interface {
	// tend returns the error that has ended the registration, or nil. A server without a library first repeats its
	// request, which it does at no other time.
	tend() error
	stop() error
}

// instance is a server as its callers see it.
type instance struct {
	Name     string   `json:"name"`
	Address  string   `json:"address"`
	Host     string   `json:"host"`
	Port     int      `json:"port"`
	Priority int      `json:"priority"`
	Weight   int      `json:"weight"`
	Tags     []string `json:"tags"`
	Standby  bool     `json:"standby"`
}

// A refusal is an error that the cluster has caused. Code is its reason, or else the name of its code.
type refusal struct {
	Code string `json:"code"`
	Text string `json:"text"`
}

func (r *refusal) Error() string { return r.Code + ": " + r.Text }

// The codes of refusals.
const (
	denied          = "PERMISSION_DENIED"
	lastInstance    = "LAST_INSTANCE"
	lockHeld        = "LOCK_HELD"
	mismatch        = "REV_MISMATCH"
	notFound        = "NOENT"
	oldNodes        = "OLD_NODES"
	replaced        = "REPLACED"
	rightsChanged   = "RIGHTS_CHANGED"
	unknownInstance = "UNKNOWN_INSTANCE"
	unusable        = "UNUSABLE"
)

// upgradeStep is a part of each error with the code oldNodes.
const upgradeStep = "upgrade the nodes first"

// codeOf returns the code of a refusal, "" for nil, and the text of any other error.
func codeOf(err error) string {
	if r, ok := errors.AsType[*refusal](err); ok {
		return r.Code
	} else if err != nil {
		return err.Error()
	}
	return ""
}

// errUnable is the result of a call that a driver lacks. A case that needs it names the driver in ruleCase.unable.
var errUnable = errors.New("the driver has no such call")
