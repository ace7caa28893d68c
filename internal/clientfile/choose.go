package clientfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/internal/text/variables"
	"github.com/ha/doozer/proto"
)

// A client looks for its client file in these places, in this order.
const (
	Variable    = "DOOZER_CLIENT_FILE"
	homeFile    = ".doozer-client"
	machineFile = "/etc/doozer/client" // written by "doozerd join"; only root can read it
)

// uriVariable has the addresses of a cluster: those of Doozer's protocol, URLs, or both.
const uriVariable = "DOOZER_URI"

// inheritedVariable names the client file of a parent doozer process. That file takes the place of the
// default files, so the child's own secret or address takes precedence. Variable counts as unset while it
// has the same path: the parent has then set both.
const inheritedVariable = "DOOZER_INHERITED_FILE"

// inheritedURI has the address that a parent doozer process has chosen. While uriVariable has the same
// address, it comes from the parent, and yields to a client file that the child names.
const inheritedURI = "DOOZER_INHERITED_URI"

// secretOption matches the secret in an address. inheritedURI lacks it, so that a script can withhold the
// secret from a program by unsetting uriVariable.
var secretOption = lazy.Regexp(`sk=[^&]*`)

const defaultAddr = "127.0.0.1:" + proto.DefaultPort

// Given is what a program knows about its cluster before it looks for a client file.
type Given struct {
	Addr, Path string // the address and client file from flags, which override variables
	HasSecret  bool   // the program has a secret from any other source
	HasCA      bool   // the program has a CA from any other source
	Getenv     func(string) string
	Variables  variables.Environ // the whole environment, in which Choose looks for empty and unknown variables

	SecretInCode bool // the program itself has set its secret, which overrides the variables
}

// Choose returns the address to dial, and the client file for it, or nil. A file never applies to an
// address that it does not list. If the program has its own secret, a default file is returned without
// its secret.
//
// doc/client-reference.md#which-cluster states the rule. The clients for Python and TypeScript follow it too, and
// client/testdata/environment.json tests all of them.
func (g Given) Choose() (addr string, f *File, err error) {
	if err := g.checkEmptyCluster(); err != nil {
		return "", nil, err
	}
	addr, f, err = g.chooseUnchecked()
	// A mistake in the environment explains the error of a default file, but not that of a named one.
	if err == nil || g.Path == "" && g.fileInVariable() == "" {
		err = cmp.Or(g.checkEmptyLogin(addr, f), g.checkUnknown(f), err)
	}
	if err != nil {
		return "", nil, err
	}
	return addr, f, nil
}

// chooseUnchecked is Choose without the checks for empty and unknown variables.
func (g Given) chooseUnchecked() (addr string, f *File, err error) {
	list, named := g.addresses(), cmp.Or(g.Path, g.fileInVariable())
	switch {
	case named != "":
		f, err = Read(named)
	case list == "":
		f, err = g.readDefault()
	case g.value(inheritedVariable) != "", g.Addr != "" && !g.HasCA:
		// Ignore an unreadable default file: with an explicit address, the command may need no file.
		f, _ = g.readDefault()
	}
	if err != nil {
		return "", nil, err
	}

	addr, _ = splitURLs(list)
	switch {
	case f == nil:
	case addr != "" && f.listsAll(addr):
		return addr, f, nil
	case list == "", g.Addr == "" && f.listsAny(list): // a refresh of the file may have removed a node
		return f.Addr(), f, nil
	case g.Addr == "" && named != "" && !g.hasOwnURI():
		return f.Addr(), f, nil
	case g.Addr != "" && g.Path != "":
		return "", nil, errOtherAddress(named, f, "-a")
	case g.Addr == "" && named != "":
		return "", nil, errOtherAddress(named, f, uriVariable)
	}
	addr, err = g.ChooseWithoutFile()
	return addr, nil, err
}

// ChooseWithoutFile returns the address to dial for a program that uses no client file.
func (g Given) ChooseWithoutFile() (string, error) {
	if g.Addr == "" && g.Variables.IsEmpty(uriVariable) {
		return "", errEmpty(uriVariable)
	}
	addr, urls := splitURLs(g.addresses())
	if addr == "" && len(urls) > 0 && g.Addr == "" {
		return "", errors.New(uriVariable + " has only URLs, and this program does not use HTTP: add a node's " +
			"host:port, as in " + defaultAddr + ",http://127.0.0.1:8080")
	}
	return cmp.Or(addr, g.Addr, defaultAddr), nil
}

// EnvironmentError says that the flags and variables do not clearly name one cluster and one login.
type EnvironmentError string

// Error implements error.
func (e EnvironmentError) Error() string { return string(e) }

func errOtherAddress(path string, f *File, source string) error {
	return EnvironmentError(fmt.Sprintf("the client file %s is only for %s, and %s has another address: "+
		"leave one of them out", path, f.Addr(), source))
}

func (g Given) value(variable string) string { return textfile.Value(g.Getenv(variable)) }

// addresses returns the addresses and URLs that the program was given, or "".
func (g Given) addresses() string {
	if g.Addr != "" || g.Path != "" {
		return g.Addr
	}
	return g.value(uriVariable)
}

// splitURLs separates the URLs in a list of addresses, which are for the clients that use HTTP, from the
// other entries. So one list can serve programs in all languages.
func splitURLs(list string) (others string, urls []string) {
	var rest []string
	for addr := range strings.SplitSeq(list, ",") {
		lower := strings.ToLower(strings.TrimSpace(addr))
		if strings.HasPrefix(lower, "http://") || strings.HasPrefix(lower, "https://") {
			urls = append(urls, addr)
		} else {
			rest = append(rest, addr)
		}
	}
	return strings.Join(rest, ","), urls
}

// fileInVariable returns the client file that a person has named in the environment, or "".
func (g Given) fileInVariable() string {
	if path := g.value(Variable); path != g.value(inheritedVariable) {
		return path
	}
	return ""
}

// hasOwnURI reports whether uriVariable has a value that does not come from a parent doozer process.
func (g Given) hasOwnURI() bool {
	uri := g.value(uriVariable)
	return len(textfile.List(uri)) > 0 && secretOption().ReplaceAllString(uri, "") != g.value(inheritedURI)
}

// Environ returns the changes of the environment with which a child process reaches the same cluster with
// the same secret, unless it sets its own. f is the result of Choose. An empty value stands for the
// removal of the variable: see variables.Environ.With.
//
// A default file is not passed on in Variable. So the child of a command without flags finds the
// variables that a person has set, and chooses as it would alone.
func (g Given) Environ(f *File) []string {
	var uri, file, inherited string
	switch {
	case f == nil:
		uri = cmp.Or(g.addressesWithURLs(), defaultAddr)
	case g.fileInVariable() != "", g.Path != "" && g.HasSecret:
		// The client file overrides other secrets in the child, as it does in this process.
		uri, file = g.addresses(), f.Path
	case g.Path != "", g.value(Variable) != "":
		uri, file, inherited = g.addresses(), f.Path, f.Path
	default:
		inherited = f.Path
	}
	if f != nil && !f.listsAny(uri) {
		uri = "" // it is the address of a parent, and the file has won
	}
	chosen := secretOption().ReplaceAllString(uri, "")
	if uri == "" {
		chosen = f.Addr()
	}
	return []string{
		uriVariable + "=" + uri, inheritedURI + "=" + chosen, Variable + "=" + file, inheritedVariable + "=" + inherited,
	}
}

// addressesWithURLs is like addresses. But if a flag picks nodes from the list in the environment, the
// result keeps the URLs of that list.
func (g Given) addressesWithURLs() string {
	nodes, urls := splitURLs(g.value(uriVariable))
	var listed File
	for _, node := range textfile.List(nodes) {
		listed.Nodes = append(listed.Nodes, hostport.WithPort(node, proto.DefaultPort))
	}
	if g.Addr == "" || !listed.listsAll(g.Addr) {
		return g.addresses()
	}
	return strings.Join(append([]string{g.Addr}, urls...), ",")
}

// ErrRootOnly is the error for the default file of a node's machine, if the program may not read it.
var ErrRootOnly = errors.New("only root can read " + machineFile + ": use sudo, or a client file of your own " +
	"(doozer help doc/security.md#client-files)")

// readDefault returns the client file of a parent doozer process, or else the first default file that
// exists, or nil. If the program has its own secret, the file's secrets are dropped.
func (g Given) readDefault() (*File, error) {
	path := g.value(inheritedVariable)
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("the client file %s is a pipe, which the parent doozer process has already read: "+
			"give this command its own with -client-file or %s", path, Variable)
	}
	if path = cmp.Or(path, g.findDefault()); path == "" {
		return nil, nil
	}

	f, err := Read(path)
	switch forRoot := path == machineFile && errors.Is(err, fs.ErrPermission); {
	case forRoot && g.HasCA: // with its own CA, the program can reach the local node without the file
		return nil, nil
	case forRoot:
		return nil, ErrRootOnly
	case err == nil && g.HasSecret:
		f.Secret, f.OldSecret = "", ""
	}
	return f, err
}

// findDefault returns the path of the first default file that exists, or "".
func (g Given) findDefault() string {
	paths := []string{machineFile}
	if home := cmp.Or(g.Getenv("HOME"), g.Getenv("USERPROFILE")); home != "" {
		paths = []string{filepath.Join(home, homeFile), machineFile}
	}
	for _, path := range paths {
		if _, err := os.Lstat(path); err == nil {
			return path
		}
	}
	return ""
}
