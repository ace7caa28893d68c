// Package embed stands in for the package of etcd with this name, which starts an etcd inside of a
// test. This one starts a Doozer cluster with a doozer-etcd instead. So the tests of Kubernetes run
// unchanged against Doozer.
//
// It has only the names that these tests use. The programs doozerd and doozer-etcd must be in the
// PATH. If the variable PROOF_USER has a secure.Files as JSON, the cluster is that of
// servers.StartSecure, unless a test brings its own certificates.
package embed

import (
	"context"
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
	"go.uber.org/zap"

	"github.com/ha/doozer/etcdproof/servers"
	"github.com/ha/doozer/proto/secure"
)

// Config has the settings of a server. Only ListenClientUrls, ClientTLSInfo and
// WatchProgressNotifyInterval have an effect.
type Config struct {
	Name, Dir                             string
	InitialCluster                        string
	ListenPeerUrls, AdvertisePeerUrls     []url.URL
	ListenClientUrls, AdvertiseClientUrls []url.URL
	ClientTLSInfo                         transport.TLSInfo
	WatchProgressNotifyInterval           time.Duration
	QuotaBackendBytes                     int64
	UnsafeNoFsync                         bool
	ZapLoggerBuilder                      func(*Config) error
}

// NewConfig returns the default settings.
func NewConfig() *Config { return &Config{Name: "default"} }

// InitialClusterFromName returns the setting for a cluster of one member.
func (c *Config) InitialClusterFromName(name string) string { return name }

// NewZapLoggerBuilder exists for the tests. The servers log to their standard error.
func NewZapLoggerBuilder(*zap.Logger) func(*Config) error { return nil }

// Etcd is a server that runs.
type Etcd struct {
	Server *Server

	end  func()
	errs chan error
}

// StartEtcd starts a server, and returns when it serves.
func StartEtcd(c *Config) (*Etcd, error) {
	if len(c.ListenClientUrls) != 1 {
		return nil, fmt.Errorf("the server needs one URL for clients, not %d", len(c.ListenClientUrls))
	}

	var flags []string
	if tls := c.ClientTLSInfo; tls.CertFile != "" {
		if err := os.Chmod(tls.KeyFile, 0o600); err != nil { // doozer-etcd refuses a key that all users can read
			return nil, err
		}
		flags = append(
			flags,
			"-cert-file",
			tls.CertFile,
			"-key-file",
			tls.KeyFile,
			"-trusted-ca-file",
			tls.TrustedCAFile,
		)
	}
	if c.WatchProgressNotifyInterval > 0 {
		flags = append(flags, "-watch-progress-notify-interval", c.WatchProgressNotifyInterval.String())
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	at := c.ListenClientUrls[0]
	var end func()
	var err error
	if user := os.Getenv("PROOF_USER"); user != "" && c.ClientTLSInfo.CertFile == "" {
		end, err = startSecure(ctx, at.Host, user, flags)
	} else {
		end, err = startSingle(ctx, at.Host, flags)
	}
	if err != nil {
		return nil, err
	}
	return &Etcd{Server: &Server{url: at.String()}, end: end, errs: make(chan error)}, nil
}

func startSecure(ctx context.Context, addr, user string, flags []string) (end func(), err error) {
	var files secure.Files
	if err := json.Unmarshal([]byte(user), &files); err != nil {
		return nil, fmt.Errorf("PROOF_USER: %w", err)
	}
	return servers.StartSecure(ctx, addr, files, strings.Join(flags, " "))
}

// startSingle starts an open node without a journal, and a separate gateway.
func startSingle(ctx context.Context, addr string, flags []string) (end func(), err error) {
	node, err := servers.StartNode(ctx)
	if err != nil {
		return nil, err
	}

	server, err := servers.StartServer(ctx, node.Addr, addr, flags...)
	if err != nil {
		node.Kill()
		return nil, err
	}

	return func() {
		server.Kill()
		node.Kill()
	}, nil
}

// Err returns a channel that is closed when the server has ended.
func (e *Etcd) Err() <-chan error { return e.errs }

// Close ends the server.
func (e *Etcd) Close() {
	e.end()
	close(e.errs)
}

// Server is what the tests ask about a server.
type Server struct{ url string }

// ReadyNotify returns a channel that is closed, since StartEtcd has waited.
func (s *Server) ReadyNotify() <-chan struct{} {
	ready := make(chan struct{})
	close(ready)
	return ready
}

// Stop does nothing. Etcd.Close ends the server.
func (s *Server) Stop() {}

// Cluster returns the server as a cluster of one member.
func (s *Server) Cluster() *Server { return s }

// ClientURLs returns the URL for clients.
func (s *Server) ClientURLs() []string { return []string{s.url} }
