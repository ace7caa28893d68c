package secure

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"
)

// reloadInterval is the time between two checks of the files.
const reloadInterval = 5 * time.Second

// Keys is a node's certificate and key, as of the last time when the files were valid. Any
// goroutine may use it. Each handshake uses the keys that are current when it begins.
type Keys struct {
	files Files
	keys  atomic.Pointer[keys]
	count atomic.Int64 // the number of refused connections: see Refused

	limiter                    *handshakeLimiter
	completed, failed, skipped atomic.Int64 // see Handshakes

	issuer *Issuer // nil: the certificate is in a file; mu guards its Hosts

	mu   sync.Mutex
	host string   // the host at which others dial this node; "" if unknown
	seen contents // the contents of the files at the last check, valid or not

	refused bool // the files were invalid at the last check, so the previous keys stay in use
}

// Open reads a node's keys. It needs all three files.
func Open(files Files) (*Keys, error) {
	if files.Cert == "" {
		return nil, fmt.Errorf("tlscert: a node needs a certificate")
	}
	k := &Keys{files: files, limiter: newHandshakeLimiter()}
	if err := files.Check(); err != nil {
		return nil, err
	}
	if _, err := k.reload(); err != nil {
		return nil, err
	}
	return k, nil
}

// At sets the host that others use to connect to this node. It returns an error if the certificate
// is not valid for that host. After that, certificates for other hosts are not loaded. A
// self-issued certificate gets the host added.
func (k *Keys) At(host string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.issuer != nil {
		if err := k.addHost(host); err != nil {
			return err
		}
	}
	if _, err := k.keys.Load().proveNode(host); err != nil {
		return fmt.Errorf("%s: %w", k.source(), err)
	}
	k.host = host
	return nil
}

// Expires returns when others stop accepting the node's certificate. For a self-issued one, that is
// the end of the CA.
func (k *Keys) Expires() time.Time { return k.keys.Load().expires }

// maxToldCAs limits the bytes of the CAs in each status. A larger file is a system's trust store.
const maxToldCAs = 32 << 10

// TrustedCAs returns the certificates of the CAs that the node trusts, as PEM. It returns nil if k
// is nil, or their file has more than 32 KiB. The caller must not change the list.
func (k *Keys) TrustedCAs() []string {
	if k == nil {
		return nil
	}
	return k.keys.Load().trusted
}

// Names reports whether the node's certificate is valid for a host.
func (k *Keys) Names(host string) bool { return k.keys.Load().own[0].Leaf.VerifyHostname(host) == nil }

// Refused returns how many connections failed because of a missing or wrong handshake.
func (k *Keys) Refused() int64 { return k.count.Load() }

// reload loads the files if they have changed and are valid. It tries refused files again, since a
// certificate can become valid later, but returns an error only once for the same contents.
func (k *Keys) reload() (changed bool, err error) {
	now, err := k.files.readFiles() // without the lock, which a handshake may need while the disk hangs
	if err != nil {
		now = contents{failure: err.Error()}
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	same := now == k.seen && k.keys.Load() != nil
	if same && !k.refused {
		return false, nil
	}
	if err == nil {
		err = k.useContents(now)
	}
	k.seen, k.refused = now, err != nil
	if same && k.refused {
		return false, nil
	}
	return err == nil, err
}

// useContents replaces the keys, if other nodes will accept the new ones. The caller holds mu.
func (k *Keys) useContents(now contents) error {
	fresh, err := k.files.parseKeys(now)
	if err == nil && k.issuer != nil {
		fresh, err = k.issuer.firstKeys(fresh, now)
	}
	if err != nil {
		return err
	}
	if fresh.expires, err = fresh.proveNode(k.host); err != nil {
		return fmt.Errorf("%s: %w", k.source(), err)
	}
	fresh.chain = fresh.describeChain()
	if len(now.ca) <= maxToldCAs {
		fresh.trusted, _, _ = SplitPEM(k.files.CA, now.ca) // cannot fail: parseKeys has accepted the same text
	}
	k.keys.Store(fresh)
	return nil
}

// source returns the file of the node's certificate, or that of the CA for a self-issued one.
func (k *Keys) source() string { return cmp.Or(k.files.Cert, k.files.CA) }

// Watch reloads changed files, and warns before the certificate expires, until ctx ends.
func (k *Keys) Watch(ctx context.Context, log *slog.Logger) {
	tick := time.Tick(reloadInterval)
	var r reminder
	for {
		changed, err := k.reload()
		switch {
		case err != nil:
			log.Warn("cannot reload the certificate; keeping the previous one", "err", err)
		case changed:
			r = reminder{}
			log.Info("loaded a new certificate", "file", k.source(), "expires", k.Expires())
		}
		k.remindWith(&r, log)
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
	}
}

// Remind logs a warning if the certificate expires soon.
func (k *Keys) Remind(log *slog.Logger) { k.remindWith(new(reminder), log) }

func (k *Keys) remindWith(r *reminder, log *slog.Logger) {
	present := k.keys.Load()
	begin, end := present.own[0].Leaf.NotBefore, present.expires
	if present.signer != nil {
		begin = present.signer.cert.NotBefore
	}
	now := time.Now()
	if !r.isDue(now, end, end.Sub(begin)) {
		return
	}
	message := "the certificate has expired: new connections fail"
	if now.Before(end) {
		message = "the certificate expires soon: new connections will then fail"
	}
	log.Warn(message, "file", k.source(), "expires", end)
}

// Warnings begin when a fifth of a certificate's lifetime is left, or thirty days if that is less.
// Tools that renew certificates do it earlier.
const (
	lastPart    = 5
	lastDays    = 30 * 24 * time.Hour
	remindEvery = 24 * time.Hour
)

// reminder decides when to warn of a certificate's expiry: when its replacement becomes due, when it
// expires, and once a day in between and afterwards.
type reminder struct {
	lastTime time.Time
	expired  bool // the certificate had expired at the last warning
}

// isDue reports whether to warn now. The certificate ends at end, and its total lifetime is lasts.
func (r *reminder) isDue(now, end time.Time, lasts time.Duration) bool {
	left := end.Sub(now)
	expired := left <= 0
	if left > min(lasts/lastPart, lastDays) || now.Sub(r.lastTime) < remindEvery && expired == r.expired {
		return false
	}
	r.lastTime, r.expired = now, expired
	return true
}

// The protocol names for ALPN. A client that connects to the wrong port gets an error immediately.
// A client without ALPN is accepted.
const (
	protocol = "doozer"
	pages    = "http/1.1"

	// nodeHint is an extra ALPN name that nodes offer, and that a server never selects. It puts the
	// handshake into the queue for nodes (laneNode), but authenticates nothing.
	nodeHint = "doozer-node"
)

// tlsConfig returns the common settings of both ends. It allows only TLS 1.3, which all Doozer
// clients with TLS and all current browsers support. There are no session tickets: connections last
// long, and a client must not return with one after its certificate has become invalid.
func (k *keys) tlsConfig(speaks string) *tls.Config {
	return &tls.Config{MinVersion: tls.VersionTLS13, SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true,
		NextProtos: []string{speaks}, Certificates: k.own}
}

// serverConfig returns the settings for one accepted connection. Client certificates are checked
// after the handshake, so that the client can get a useful error.
func (k *keys) serverConfig(speaks string, asks tls.ClientAuthType) *tls.Config {
	cfg := k.tlsConfig(speaks)
	cfg.ClientAuth = asks
	return cfg
}

// Page returns the settings for the listener of a web server. If clients is true, browsers are
// asked for a certificate, and Client checks it. Otherwise they are not, because a browser would
// ask its user.
func (k *Keys) Page(clients bool) *tls.Config {
	asks := tls.NoClientCert
	if clients {
		asks = tls.RequestClientCert
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		return k.handshakeKeys().serverConfig(pages, asks), nil
	}}
}

var errNone = errors.New("none was shown")

// Node returns an error if the other end of a connection cannot be a node. A node needs a server
// certificate, so that client certificates can be issued to clients only.
func (k *Keys) Node(state *tls.ConnectionState) error {
	if err := k.keys.Load().verifyPeer(state, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("a node needs a certificate that is valid for server authentication: %w", err)
	}
	return nil
}

// Client returns an error if the other end of a connection cannot be a client, where clients need a
// certificate. A node's certificate is accepted too.
func (k *Keys) Client(state *tls.ConnectionState) error { return k.keys.Load().verifyClient(state) }

func (k *keys) verifyClient(state *tls.ConnectionState) error {
	if err := k.verifyPeer(state, x509.ExtKeyUsageClientAuth, x509.ExtKeyUsageServerAuth); err != nil {
		return fmt.Errorf("clients need a certificate here: %w", err)
	}
	return nil
}

// verifyPeer verifies the certificate of the other end for any of the uses.
func (k *keys) verifyPeer(state *tls.ConnectionState, uses ...x509.ExtKeyUsage) error {
	if state == nil || len(state.PeerCertificates) == 0 {
		return errNone
	}
	_, err := k.verifyChain(state.PeerCertificates, uses...)
	return err
}
