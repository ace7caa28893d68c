package peer

import (
	"cmp"

	"github.com/ha/doozer/server"
)

// maxStrangers is how many connections may be open, beyond the limit for clients, before it is known whether a client
// or a node opened them.
const maxStrangers = 1024

// Files that clients must leave free, however few the process may open. A client that cannot connect uses another node.
// A member that cannot connect is lost to the cluster.
const (
	ownFiles  = 20 // standard streams, pollers, listeners, and files that are read again, such as certificates
	peerFiles = 12 // links to nodes, new ones before the old ones have ended, and snapshots
	hostFiles = 17 // clients from this machine beyond the limit, and one more connection that is about to be closed
)

// connLimits limits clients and unknown connections for a process that may open this number of files. Clients get at
// most three quarters of them, and unknown connections a sixteenth. The rest is for other nodes, the web page, and
// snapshots.
func connLimits(files, clients int) (most, strangers int) {
	left := files - ownFiles - peerFiles - hostFiles - server.PageFiles(files)
	return min(clients, max(1, min(files/4*3, left))), min(maxStrangers, max(1, files/16))
}

// limitConns sets the limits for connections in the server's configuration. It logs a warning if fewer clients are
// possible than were configured.
func (cfg *Config) limitConns(srv *server.Config) {
	files := server.OpenFiles()
	srv.MaxClients, srv.MaxStrangers = connLimits(files, cmp.Or(cfg.MaxClients, server.DefaultMaxClients))
	srv.MaxBulk, srv.MaxUnread = cfg.MaxBuffers, cfg.MaxBuffers
	srv.MaxHostClients, srv.MaxAllStreams = cfg.MaxHostClients, cfg.MaxWatches
	if srv.MaxClients < cfg.MaxClients {
		cfg.Log.Warn("takes fewer clients than it is told to, since it may open no more files: raise that limit (ulimit -n, LimitNOFILE=)",
			"clients", srv.MaxClients, "not", cfg.MaxClients, "files", files)
	}
}
