// Package setup handles the files behind the subcommands of doozerd. A Cluster is the content of a
// cluster file. A Machine plans which files a node or a backup needs from it, and writes them: that is a
// join. In the other direction, a Machine derives a cluster file from its node's files.
//
// The join record is a comment in doozerd.conf that lists the settings which came from the cluster file.
// All other settings are the machine's own. A rotation replaces the secrets or the CA in steps, so that
// the cluster keeps serving.
package setup

import (
	"cmp"
	"crypto/rand"
	"errors"
	"flag"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/cmd/internal/settings"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// Cluster is the content of a cluster file.
type Cluster struct {
	Name  string
	Peers []string // host:port

	text     string
	settings values // doozerd's settings that all nodes share
	secrets  values
	httpPort int
	tls      tlsMode
	authorities
}

// tlsMode says where the certificates of nodes come from. It is the value of the line "tls".
type tlsMode string

const (
	tlsIssued tlsMode = ""      // each node issues its own certificate with the CA's key
	tlsOwn    tlsMode = "own"   // the operator installs a certificate on each machine
	tlsOff    tlsMode = "false" // the nodes use no TLS
)

// These lines of a cluster file are not settings of doozerd. A file without TLS or secrets has to say so
// in the line "tls" or "open", so that a truncated file is invalid rather than insecure.
const (
	httpPortLine = "http-port"
	tlsLine      = "tls"
	openLine     = "open"

	openReads = "reads" // there is no read-only secret
	openAll   = "all"   // there is no read-write secret either
)

// DefaultHTTPPort is the port of the web UI if no setting names one.
const DefaultHTTPPort = 8080

// writtenPrefix begins the line with the time at which a file was created. The line is a comment, not
// a setting.
const writtenPrefix = "# Created at "

// newFor is how long after the creation of a cluster file its cluster is assumed to have no data yet.
const newFor = 24 * time.Hour

// describedLine replaces the "# Created at" line in a file from Describe, whose cluster is never new.
const describedLine = "# Written from a node of the existing cluster."

// whyNotNew says why the file's cluster may have data, or returns "". A creation time far in the future
// also counts as not new, since a new machine may not have set its clock.
func (c *Cluster) whyNotNew() string {
	for _, line := range textfile.Lines(c.text) {
		if strings.TrimSpace(line) == describedLine {
			return "the cluster file describes an existing cluster"
		}
		date, ok := strings.CutPrefix(strings.TrimSpace(line), writtenPrefix)
		if at, err := time.Parse(time.RFC3339, date); ok && err == nil && time.Since(at).Abs() > newFor {
			return "the cluster file was created at " + date
		}
	}
	return ""
}

const clusterHead = `# A Doozer cluster. "doozerd join" installs it on a machine: see doozer help doc/production.md.
# This file gives full control of the cluster. Keep it private, and keep a copy for later machines.
%s

# Further settings of doozerd can follow these.
cluster-name = %s
peers = %s
members = %d
http-port = %d
`

const clusterText = clusterHead + `%s
DOOZER_RWSECRET=%s
DOOZER_ROSECRET=%s
DOOZER_METRICS_SECRET=%s

%s%s`

// NewText returns the text of a cluster file with fresh secrets and a new CA. The caller validates the
// text with Parse. switches are the names of settings to turn on.
func NewText(name string, addrs []string, httpPort int, switches ...string) (string, error) {
	if !clusterName.MatchString(name) || net.ParseIP(name) != nil {
		return "", fmt.Errorf("%.40q is not a valid cluster name: the name comes before the addresses, and has only A-Z a-z 0-9 . - _",
			name)
	}
	peers, err := parsePeers(strings.Join(addrs, ","))
	if err != nil {
		return "", err
	}
	cert, key, err := secure.NewAuthority(name)
	if err != nil {
		return "", err
	}
	further := ""
	for _, name := range switches {
		further += asSetting(name, "true") + "\n"
	}
	created := writtenPrefix + time.Now().UTC().Format(time.RFC3339)
	return fmt.Sprintf(clusterText, created, name, strings.Join(peers, ", "), len(peers), httpPort, further,
		rand.Text(), rand.Text(), rand.Text(), cert, key), nil
}

// CheckSame returns an error for each choice of NewText in which the cluster file differs from asked. The
// values of the secrets and the CA do not count, and neither do the order of the peers and further settings.
func (c *Cluster) CheckSame(asked *Cluster) (err error) {
	choices := func(c *Cluster) values {
		return values{
			"cluster-name":   c.Name,
			"peers":          strings.Join(slices.Sorted(slices.Values(c.Peers)), ", "),
			httpPortLine:     strconv.Itoa(c.httpPort),
			"bootstrap-once": strconv.FormatBool(c.settings.isOn("bootstrap-once")),
			tlsLine:          strconv.FormatBool(c.HasTLS()),
			openLine:         cmp.Or(c.secrets.openness(), "nothing"),
		}
	}
	has, want := choices(c), choices(asked)
	for _, name := range want.names() {
		if has[name] != want[name] {
			err = errors.Join(err, fmt.Errorf("the file has %s, and not %s", asSetting(name, has[name]), want[name]))
		}
	}
	return err
}

var (
	clusterName = regexp.MustCompile(`^[\w.-]+$`)
	hostName    = regexp.MustCompile(`^(\w[\w-]*\.)*(\w[\w-]*)?[A-Za-z][\w-]*\.?$`)

	// plainSecret matches secrets that systemd, the shell and doozerd read in the same way.
	plainSecret = regexp.MustCompile(`^[\w+/=.:,@%-]+$`)
)

// parseAddr checks the address of a node, and adds the default port if there is none.
func parseAddr(text string) (string, error) {
	addr := hostport.WithPort(strings.ToLower(text), proto.DefaultPort)
	host, err := hostport.HostOf(addr)
	if err != nil {
		return "", err
	}
	if hostport.IsWildcard(host) || strings.HasSuffix(addr, ":0") ||
		net.ParseIP(host) == nil && !hostName.MatchString(host) {
		return "", fmt.Errorf("%.100q is not an address at which a node can be reached: write one as in 10.0.0.1 or db1:8046", text)
	}
	return addr, nil
}

func parsePeers(list string) (peers []string, err error) {
	for _, text := range textfile.List(list) {
		addr, err := parseAddr(text)
		switch {
		case err != nil:
			return nil, err
		case slices.Contains(peers, addr):
			return nil, fmt.Errorf("%s is listed twice", addr)
		case len(peers) > 0 && hostport.IsLoopback(addr) != hostport.IsLoopback(peers[0]):
			return nil, fmt.Errorf("only one of %s and %s is a loopback address, which other machines cannot reach",
				peers[0], addr)
		}
		peers = append(peers, addr)
	}
	if len(peers) == 0 {
		return nil, errors.New("no node is listed: give at least one address")
	}
	return peers, nil
}

// hostOf returns the host of a valid address.
func hostOf(addr string) string {
	host, _, _ := net.SplitHostPort(addr)
	return host
}

// portOf returns the port of an address, or 0.
func portOf(addr string) int {
	_, text, _ := net.SplitHostPort(addr)
	port, _ := strconv.Atoi(text)
	return port
}

func joinAddr(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }

// Parse reads a cluster file. path is used in errors. flags is doozerd's flag set: Parse checks each
// value by setting its flag.
//
// If only optional lines are wrong, it returns the cluster without them along with the error, so that
// the caller can look for further faults.
func Parse(path, text string, flags *flag.FlagSet) (*Cluster, error) {
	fields, err := textfile.Fields(path, text)
	if err != nil {
		return nil, err
	}
	c := &Cluster{text: text, settings: values{}, secrets: values{}}
	c.cas, c.keys, err = secure.SplitPEM(path, text)
	if err != nil {
		return nil, err
	}

	var wrong []error
	for _, f := range fields {
		if err := c.addField(f, flags); err != nil && len(wrong) < settings.MaxWrongLines {
			wrong = append(wrong, fmt.Errorf("%s:%d: %w", path, f.Line, err))
		}
	}
	lines := len(wrong)
	for _, err := range []error{c.completeTLS(), c.completeAddrs(), c.completeSecrets()} {
		if err != nil {
			wrong = append(wrong, fmt.Errorf("%s: %w", path, err))
		}
	}
	if len(wrong) > lines {
		c = nil
	}
	return c, errors.Join(wrong...)
}

// secretNames returns the variables with the secrets of a cluster.
func secretNames() []string {
	return slices.DeleteFunc(secretenv.Variables(), func(name string) bool { return name == secretenv.UserVariable })
}

func (c *Cluster) addField(f textfile.Field, flags *flag.FlagSet) error {
	name, to := mainName(f.Name), c.settings
	switch row := settings.NodeRow(name); {
	case name == httpPortLine, name == tlsLine, name == openLine:
	case slices.Contains(secretNames(), name):
		isQuoted := f.Value != "" && f.Literal == "'"+f.Value+"'" && !strings.Contains(f.Value, "'")
		if !plainSecret.MatchString(f.Value) && !isQuoted {
			return fmt.Errorf(`%s needs letters and digits, as "openssl rand -hex 24" prints them, `+
				"or single quotes around it and none inside", name)
		}
		to = c.secrets
	case row.Name == "":
		return fmt.Errorf("there is no setting %.40q", name)
	case row.Scope == settings.PerMachine:
		return fmt.Errorf("%s differs between machines: join sets it in doozerd.conf, where you can change it", name)
	case row.Scope == settings.OneRun, row.Scope == settings.CommandLine:
		return fmt.Errorf("%s is for the command line only", name)
	case name == "etcdca" && f.Value != "" && !filepath.IsAbs(f.Value):
		return errors.New("etcdca needs the absolute path that the CA's certificate has on each node")
	case f.Value == "" && row.Has(settings.Protects):
		return fmt.Errorf("-%s: %w", name, settings.ErrEmpty)
	case f.Value != "":
		if err := flags.Parse([]string{"-" + name + "=" + f.Value}); err != nil {
			return settings.ExplainFlag(err)
		}
	}

	if to[name] != "" && (to[name] != "true" || f.Value != "true") { // a script may turn on what init has turned on
		return fmt.Errorf("%s is set twice", name)
	}
	to[name] = f.Value
	return nil
}

// completeTLS checks that the PEM blocks fit the line "tls".
func (c *Cluster) completeTLS() error {
	c.tls = tlsMode(c.settings.take(tlsLine))
	switch {
	case c.tls == tlsIssued && (c.cas == nil || c.keys == nil):
		return errors.New(`it has no CA with its key: is it the whole file of "doozerd init"?`)
	case c.tls == tlsIssued:
		return secure.CheckSigner(c.cas, c.keys[len(c.keys)-1])
	case c.tls == tlsOwn && (c.cas == nil || c.keys != nil):
		return errors.New(`with "tls = own" it needs the certificate of a CA, and no key: is it the whole file?`)
	case c.tls == tlsOff && (c.cas != nil || c.keys != nil):
		return errors.New(`with "tls = false" it cannot have a CA`)
	case c.tls != tlsOwn && c.tls != tlsOff:
		return errors.New(`tls is neither own nor false: write "tls = own" or "tls = false", or remove the line`)
	}
	return nil
}

// completeAddrs checks that the cluster file has the required settings, and parses the cluster's name,
// peers and HTTP port from them.
func (c *Cluster) completeAddrs() error {
	isSet := func(name string) bool { return c.settings[name] != "" }
	if missing := slices.DeleteFunc(append(settings.NodeNames(settings.Required), httpPortLine), isSet); len(missing) > 0 {
		return fmt.Errorf("it does not set %s", strings.Join(missing, ", "))
	}
	port, err := strconv.ParseUint(c.settings.take(httpPortLine), 10, 16)
	if err != nil || port == 0 {
		return errors.New("http-port is not a number from 1 to 65535")
	}
	c.Name, c.httpPort = c.settings["cluster-name"], int(port)

	c.Peers, err = parsePeers(c.settings["peers"])
	if err != nil {
		return fmt.Errorf("peers: %w", err)
	}
	c.settings["peers"] = strings.Join(c.Peers, ", ")
	return checkHTTPPort(c.Peers, c.httpPort)
}

// completeSecrets checks the cluster file's secrets against its line "open". A file without a read-write
// secret must have "open = all", and one that lacks only the read-only secret must have "open = reads".
func (c *Cluster) completeSecrets() error {
	open := c.settings.take(openLine)
	switch has := c.secrets.openness(); {
	case open == has:
	case open != "":
		return fmt.Errorf(`the line "open" does not fit the secrets: write "open = all" without %s, `+
			`"open = reads" without %s, and otherwise remove it`, secretenv.RWVariable, secretenv.ROVariable)
	case has == openAll:
		return fmt.Errorf("it does not set %s", secretenv.RWVariable)
	default:
		return fmt.Errorf("it does not set %s", secretenv.ROVariable)
	}
	_, err := access.FromEnv(c.Secret)
	return err
}

// Text returns the content of the file.
func (c *Cluster) Text() string { return c.text }

// BackupText returns a cluster file with only what a backup needs. It lacks the CA's key, which sudo
// could log on that machine.
func (c *Cluster) BackupText() string {
	set := values{httpPortLine: strconv.Itoa(c.httpPort), openLine: c.secrets.openness(), tlsLine: string(cmp.Or(c.tls, tlsOwn))}
	for _, name := range settings.NodeNames(settings.Required) {
		set[name] = c.settings[name]
	}
	return strings.Join(slices.Concat(set.format(asSetting), c.secrets.format(asSecret), c.cas), "\n") + "\n"
}

// Secret returns the value of a secret variable, such as DOOZER_RWSECRET, or "".
func (c *Cluster) Secret(variable string) string { return c.secrets[variable] }

// HasTLS reports whether the nodes use TLS.
func (c *Cluster) HasTLS() bool { return c.tls != tlsOff }

// IsOnLoopback reports whether the cluster has several nodes, all at loopback addresses.
func (c *Cluster) IsOnLoopback() bool { return len(c.Peers) > 1 && hostport.IsLoopback(c.Peers[0]) }

// IssuesCertificates reports whether the nodes issue their own certificates.
func (c *Cluster) IssuesCertificates() bool { return c.tls == tlsIssued }

// Args returns the settings for all nodes, as flags of doozerd.
func (c *Cluster) Args() []string {
	return c.settings.format(func(name, value string) string { return "-" + name + "=" + value })
}

// httpPortOf returns the port of a node's web UI. Nodes on one host have consecutive ports.
func httpPortOf(node string, peers []string, first int) int {
	port := first
	for _, peer := range peers {
		if peer == node {
			break
		}
		if hostOf(peer) == hostOf(node) {
			port++
		}
	}
	return port
}

// checkHTTPPort returns an error if a web UI would need the port of a node.
func checkHTTPPort(peers []string, first int) error {
	for _, peer := range peers {
		if addr := joinAddr(hostOf(peer), httpPortOf(peer, peers, first)); slices.Contains(peers, addr) {
			return fmt.Errorf("%s is the address of a node, and of a web UI: choose another http-port", addr)
		}
	}
	return nil
}
