// Package etcdchild runs doozer-etcd as a child process of doozerd, for the flag -etcd. It is a
// process of its own, so gRPC stays out of the node, and its failures cannot end the node.
//
// The node writes [Settings] to the child's standard input, as a line of JSON. So no secret is on a
// command line or in an environment. The input stays open, and its end tells the child to end. So
// a node that is killed leaves no child behind. The child writes a [Report] to its standard output
// each second, as a line of JSON, and logs to the node's standard error. Each further line of the input
// is a [Question], which the child answers at once.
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
	"io"
	"log/slog"
	"time"

	"github.com/ha/doozer/internal/api/load"
	"github.com/ha/doozer/proto/secure"
)

// ProgramName is the name of the program that the child runs.
const ProgramName = "doozer-etcd"

// Arg is the child's only argument.
const Arg = "-child"

// Settings are what doozerd passes to its child process, doozer-etcd.
type Settings struct {
	CheckOnly bool `json:",omitzero"` // the child checks the settings, reports once, and ends

	Listen string   // the address for etcd's clients
	Flags  []string // further flags of doozer-etcd

	Node        string // the address at which clients reach the node
	NodeListens string // the node's listen address, which, unlike Node, surely works from this machine
	Secret      string // the read-write secret
	OldSecret   string // the previous read-write secret, during a rotation

	TLS         secure.Files   // the node's TLS files
	Issuer      *secure.Issuer `json:",omitempty"` // nil unless the node issues its own certificate
	ClientCerts bool           // clients need a certificate
	Logins      bool           // clients have to log in
	// CertsLogIn lets a client certificate alone give access to all keys. It applies if clients have to
	// log in (Logins) and to present a certificate (ClientCerts).
	CertsLogIn bool
	UserCA     string `json:",omitzero"` // the file of the CAs whose certificates name users; "": none

	LogLevel  slog.Level
	LogFormat string
}

// ErrOpenUserCA is the error for setting a CA for user certificates although clients need not log in.
var ErrOpenUserCA = errors.New(
	"-etcdca needs DOOZER_RWSECRET, and no -open-writes: otherwise every client has all permissions")

const sameRelease = "install the " + ProgramName + " of the same release as doozerd"

// ReportEvery is the time between two reports.
const ReportEvery = time.Second

// Report is the state that doozer-etcd regularly sends to doozerd, its parent process.
type Report struct {
	Version string
	URL     string   // the URL for etcd's clients; "" until the cluster has answered
	CutOff  bool     // the child gets no answers from a quorum
	Problem string   // why the child cannot serve although a quorum answers, or ""
	Metrics [][]byte // each is a MetricFamily of Prometheus, in the format of Protocol Buffers
	Failure string   // why the child exits; set only in its last report

	Load load.Report `json:",omitzero"` // the load that the child's clients cause

	Answer *Answer `json:",omitzero"` // if it is set, the report has nothing else
}

// Send writes the report to the child's standard output.
func (r Report) Send(stdout io.Writer) error { return json.NewEncoder(stdout).Encode(r) }
