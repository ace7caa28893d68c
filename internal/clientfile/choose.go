package clientfile

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
)

// A client looks for its client file in these places, in this order.
const (
	Variable    = "DOOZER_CLIENT_FILE"
	homeFile    = ".doozer-client"
	machineFile = "/etc/doozer/client" // written by "doozerd join"; only root can read it
)

// inheritedVariable has the same path as Variable if the doozer command, and not a person, has set
// Variable for a child process. The client file is then only the child's default: the child's own secret
// or address takes precedence.
const inheritedVariable = "DOOZER_INHERITED_FILE"

// Given is what a program knows about its cluster before it looks for a client file.
type Given struct {
	Addr, Path string // the address and client file from flags, which override variables
	HasSecret  bool   // the program has a secret from any other source
	HasCA      bool   // the program has a CA from any other source
	Getenv     func(string) string
}

// Choose returns the address to dial, and the client file for it, or nil. A file never applies to an
// address that it does not list. If the program has its own secret, a default file is returned without
// its secret.
func (g Given) Choose() (addr string, f *File, err error) {
	addr, path := g.Addr, g.Path
	if path == "" {
		path = textfile.Value(g.Getenv(Variable))
		if addr == "" {
			if addr, err = withoutURLs(textfile.Value(g.Getenv("DOOZER_URI"))); err != nil {
				return "", nil, err
			}
		}
	}
	inherited := g.Path == "" && path != "" && !g.namesFileInVariable()
	switch {
	case inherited:
		f, err = g.readInherited(path)
	case path != "":
		f, err = Read(path)
	case addr == "":
		f, err = g.readDefault()
	case g.Addr != "" && !g.HasCA:
		// Ignore an unreadable default file: with an explicit address, the command may need no file.
		f, _ = g.readDefault()
	}

	switch {
	case err != nil:
		return "", nil, err
	case f == nil:
		return cmp.Or(addr, "127.0.0.1:"+proto.DefaultPort), nil, nil
	case addr == "" || f.listsAll(addr):
		return cmp.Or(addr, f.Addr()), f, nil
	case g.Addr == "" && slices.ContainsFunc(strings.Split(addr, ","), f.listsAll):
		return f.Addr(), f, nil // the file was refreshed after a parent process had set DOOZER_URI
	case inherited, g.Addr != "" && g.Path == "":
		return addr, nil, nil
	}
	from := "DOOZER_URI"
	if g.Addr != "" {
		from = "-a"
	}
	return "", nil, fmt.Errorf("the client file %s is only for %s, and %s has another address: leave one of them out",
		path, f.Addr(), from)
}

// withoutURLs returns the value of DOOZER_URI without the URLs, which are for the clients that use HTTP.
// So one list can serve programs in all languages.
func withoutURLs(list string) (string, error) {
	all := strings.Split(list, ",")
	others := slices.DeleteFunc(all, func(addr string) bool {
		addr = strings.ToLower(strings.TrimSpace(addr))
		return strings.HasPrefix(addr, "http://") || strings.HasPrefix(addr, "https://")
	})
	if len(others) == 0 {
		return "", errors.New("DOOZER_URI has only URLs, and this program does not use HTTP: add a node's " +
			"host:port, as in 127.0.0.1:" + proto.DefaultPort + ",http://127.0.0.1:8080")
	}
	return strings.Join(others, ","), nil
}

// namesFileInVariable reports whether the environment names a client file that a person has chosen, and
// not one that a parent doozer process has passed on.
func (g Given) namesFileInVariable() bool {
	path := textfile.Value(g.Getenv(Variable))
	return path != "" && path != textfile.Value(g.Getenv(inheritedVariable))
}

// Environ returns the variables with which a child process presents the same secret as this one,
// unless it sets its own. f is the result of Choose.
func (g Given) Environ(f *File) []string {
	switch hasSecret := f != nil && f.Secret != ""; {
	// The client file overrides other secrets in the child, as it does in this process.
	case hasSecret && (g.HasSecret || g.namesFileInVariable()):
		return []string{Variable + "=" + f.Path, inheritedVariable + "="}
	case hasSecret:
		return []string{Variable + "=" + f.Path, inheritedVariable + "=" + f.Path}
	case g.Getenv(Variable) != "": // this process has another secret or another cluster
		return []string{Variable + "=", inheritedVariable + "="}
	}
	return nil
}

// readInherited reads the client file that a parent doozer process has passed on. If this program has
// its own secret, the file's secrets are dropped.
func (g Given) readInherited(path string) (*File, error) {
	if info, err := os.Stat(path); err == nil && !info.Mode().IsRegular() {
		return nil, fmt.Errorf("the client file %s is a pipe, which the parent doozer process has already read: "+
			"give this command its own with -client-file or %s", path, Variable)
	}
	f, err := Read(path)
	switch {
	case g.HasSecret && errors.Is(err, fs.ErrPermission): // the child runs under another account
		return nil, nil
	case g.HasSecret && err == nil:
		f.Secret, f.OldSecret = "", ""
	}
	return f, err
}

// readDefault returns the first default file that exists, or nil.
func (g Given) readDefault() (*File, error) {
	paths := []string{machineFile}
	home := cmp.Or(g.Getenv("HOME"), g.Getenv("USERPROFILE"))
	if home != "" {
		paths = []string{filepath.Join(home, homeFile), machineFile}
	}

	for _, path := range paths {
		_, err := os.Lstat(path)
		if err != nil {
			continue
		}
		f, err := Read(path)
		switch forRoot := path == machineFile && errors.Is(err, fs.ErrPermission); {
		case forRoot && g.HasCA: // with its own CA, the program can reach the local node without the file
			return nil, nil
		case forRoot:
			return nil, fmt.Errorf("only root can read %s: use sudo, or a client file of your own "+
				"(doozer help doc/security.md#client-files)", path)
		case err == nil && g.HasSecret:
			f.Secret, f.OldSecret = "", ""
		}
		return f, err
	}
	return nil, nil
}
