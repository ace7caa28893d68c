// Package etcdchild runs doozer-etcd as a child process of doozerd, for the flag -etcd. It is a
// process of its own, so gRPC stays out of the node, and its failures cannot end the node.
//
// The node writes [Settings] to the child's standard input, as a line of JSON. So no secret is on a
// command line or in an environment. The input stays open, and its end tells the child to end. So
// a node that is killed leaves no child behind. The child writes a [Report] to its standard output
// each second, as a line of JSON, and logs to the node's standard error.
//
// The child is an ordinary client of the cluster, and can use other nodes than its parent.
//
// The two programs can be of different releases, as after the upgrade of one package. The child
// refuses settings that it does not know, because each may be a restriction. So a new field of
// Settings needs omitzero.
package etcdchild

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"time"

	"github.com/ha/doozer/internal/load"
	"github.com/ha/doozer/proto/secure"
)

// ProgramName is the name of the program that the child runs.
const ProgramName = "doozer-etcd"

// Arg is the child's only argument.
const Arg = "-child"

// Settings are everything that the child needs to know.
type Settings struct {
	CheckOnly bool `json:",omitzero"` // the child checks the settings, reports once, and ends

	Listen string   // the address for etcd's clients
	Flags  []string // further flags of doozer-etcd

	Node        string // the address at which clients reach the node
	NodeListens string // the address at which the node listens; only that one is sure to work here
	Secret      string // for writes
	OldSecret   string // the one before it

	TLS         secure.Files   // those of the node
	Issuer      *secure.Issuer `json:",omitempty"` // nil unless the node issues its own certificate
	ClientCerts bool           // clients need a certificate
	Logins      bool           // clients have to log in
	CertsLogIn  bool           // with Logins and ClientCerts: the certificate is enough for all keys
	UserCA      string         `json:",omitzero"` // the file of the CAs whose certificates name users; "": none

	LogLevel  slog.Level
	LogFormat string
}

// ErrOpenUserCA is the error for UserCA without Logins.
var ErrOpenUserCA = errors.New("-etcdca needs DOOZER_RWSECRET, and no -open-writes: otherwise every client has all rights")

// ReadSettings reads the settings from the child's standard input.
func ReadSettings(stdin io.Reader) (s Settings, err error) {
	d := json.NewDecoder(stdin)
	d.DisallowUnknownFields()
	if err := d.Decode(&s); err != nil {
		return s, fmt.Errorf("the settings from doozerd cannot be read (%w): %s", err, sameRelease)
	}
	return s, nil
}

const sameRelease = "install the " + ProgramName + " of the same release as doozerd"

// ReportEvery is the time between two reports.
const ReportEvery = time.Second

// Report is the state of the child.
type Report struct {
	Version string
	URL     string   // at which clients reach it; "" until the cluster has answered
	CutOff  bool     // it gets no answers from a majority
	Metrics [][]byte // each is a MetricFamily of Prometheus, in the format of Protocol Buffers
	Failure string   // in the last report: why it ends

	Load load.Report `json:",omitzero"` // of its clients
}

// Send writes the report to the child's standard output.
func (r Report) Send(stdout io.Writer) error { return json.NewEncoder(stdout).Encode(r) }
