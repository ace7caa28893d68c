package conn

import (
	"strings"
	"sync/atomic"

	"github.com/ha/doozer/internal/clientfile"
	"github.com/ha/doozer/proto/secure"
)

// followedFile gives a client the latest secret, CAs and addresses of its client file, unless the
// program has set its own. It is nil for a client without a file.
type followedFile struct {
	source   *clientfile.Source
	warn     func(msg string, args ...any)
	hasAddrs bool // the client has dialed the addresses of the file

	isIgnored atomic.Bool // a warning that the file is unusable has been logged
}

// followFile returns the followedFile of a client, or nil if it has no client file.
func (cfg *Config) followFile() *followedFile {
	if cfg.ClientFile == nil {
		return nil
	}
	return &followedFile{source: cfg.ClientFile, warn: cfg.Warn, hasAddrs: cfg.AddrsAreFromFile && !cfg.Pinned}
}

// reload reads the client file again, and returns its last valid content.
func (f *followedFile) reload() *clientfile.File {
	latest, err := f.source.Reload()
	if wasIgnored := f.isIgnored.Swap(err != nil); err != nil && !wasIgnored {
		f.warn("keeping the previous content of the client file", "why", err)
	}
	return latest
}

// newCaller returns the TLS dialer for files. If the CAs come from the client file, the dialer reloads
// them from there.
func (f *followedFile) newCaller(files secure.Files) *secure.Caller {
	if f == nil || files.CA != f.source.First.Path {
		return secure.NewCaller(files)
	}
	return secure.NewCallerWithCAs(files, func() string { return strings.Join(f.reload().CAs, "") })
}

// updateAddrs gives the client the addresses that the file has now.
func (f *followedFile) updateAddrs(n *nodes) {
	if f != nil && f.hasAddrs {
		n.setGiven(f.reload().Nodes)
	}
}

// isSourceOf reports whether a secret of the client is from the file.
func (f *followedFile) isSourceOf(secret string) bool {
	return f != nil && secret != "" && secret == f.source.First.Secret
}
