package secure

import (
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/proto"
)

// Issuer has the settings of a node that issues its own certificate. The certificate and its key
// exist only in memory. So each start has a fresh one, and a renewal needs neither disk nor network.
type Issuer struct {
	CA       string        // the PEM file with the trusted authorities
	Key      string        // the PEM file with the private key of one of these authorities
	Lifetime time.Duration // how long each certificate is valid; it is renewed at half that time
	Hosts    []string      // names and IP addresses, in addition to those of the machine
}

// Open reads the files, and issues the first certificate.
func (i Issuer) Open() (*Keys, error) {
	i.Hosts = slices.Clone(i.Hosts)
	k := &Keys{files: Files{CA: i.CA, Key: i.Key}, issuer: &i, limiter: newHandshakeLimiter()}
	_, err := k.reload()
	if err != nil {
		return nil, err
	}
	return k, nil
}

// firstKeys finds the signing CA in the contents c. It returns a copy of read, the keys parsed from c,
// with a newly issued certificate.
func (i *Issuer) firstKeys(read *keys, c contents) (*keys, error) {
	certs, _, err := SplitPEM(i.CA, c.ca)
	if err != nil {
		return nil, err
	}
	key, err := tidyPEM(i.Key, c.key)
	if err != nil {
		return nil, err
	}
	read.signer, err = findSigner(certs, key)
	if err != nil {
		return nil, fmt.Errorf("%s and %s: %w", i.CA, i.Key, err)
	}
	read.rotation = RotationOf(certs, key)
	return i.renewKeys(read)
}

// RotationOf returns how far a node is in a rotation of the CA, if it trusts certs, the oldest first,
// and signs with key. All are PEM. It is zero without a key. The parents of the signing CA belong to its
// chain, and do not indicate a rotation.
func RotationOf(certs []string, key string) proto.Rotation {
	if key == "" || len(certs) < 2 {
		return proto.Rotation{}
	}
	certs = withoutChainOf(certs, key)
	return proto.Rotation{OldCA: CheckSigner(certs[:1], key) != nil, NextCA: CheckSigner(certs[len(certs)-1:], key) != nil}
}

// withoutChainOf returns certs without the ancestors of the CA that key belongs to.
func withoutChainOf(certs []string, key string) []string {
	isOther := func(cert string) bool { return CheckSigner([]string{cert}, key) != nil }
	chain := slices.DeleteFunc(slices.Clone(certs), isOther)
	rest := slices.Clone(certs)
	for i := 0; i < len(chain); i++ {
		rest = slices.DeleteFunc(rest, func(ca string) bool {
			isParent := hasIssued(ca, chain[i]) && isOther(ca)
			if isParent {
				chain = append(chain, ca)
			}
			return isParent
		})
	}
	return rest
}

// Rotation returns the node's state in a rotation of the CA: see RotationOf. It is zero if k is nil, or
// the certificate is in a file.
func (k *Keys) Rotation() proto.Rotation {
	if k == nil {
		return proto.Rotation{}
	}
	return k.keys.Load().rotation
}

// renewKeys returns a copy of old with a new certificate.
func (i *Issuer) renewKeys(old *keys) (*keys, error) {
	hosts := slices.Concat(i.Hosts, machineHosts())
	slices.Sort(hosts)
	now := time.Now().Round(0) // the monotonic clock stands still while a machine is suspended
	own, err := old.signer.issueCertificate(slices.Compact(hosts), now, i.Lifetime)
	if err != nil {
		return nil, fmt.Errorf("issue a certificate with %s: %w", i.Key, err)
	}

	fresh := *old
	fresh.own, fresh.issued = []tls.Certificate{own}, now
	return &fresh, nil
}

// isDue reports whether a certificate has to be renewed, also because the clock was set back.
func (i *Issuer) isDue(k *keys) bool {
	age := time.Since(k.issued)
	return age < 0 || age >= i.Lifetime/2
}

// handshakeKeys returns the keys for a handshake that begins now. It renews a self-issued
// certificate that is due. A timer could come too late after a suspend or a step of the clock.
func (k *Keys) handshakeKeys() *keys {
	present := k.keys.Load()
	if k.issuer == nil || !k.issuer.isDue(present) {
		return present
	}

	k.mu.Lock()
	defer k.mu.Unlock()
	present = k.keys.Load()
	if !k.issuer.isDue(present) {
		return present
	}
	fresh, err := k.issuer.renewKeys(present)
	if err != nil { // unlikely, since this has worked before; the next handshake retries
		return present
	}
	k.keys.Store(fresh)
	return fresh
}

// addHost issues a certificate that also names a host, as all later ones do. The caller holds mu.
func (k *Keys) addHost(host string) error {
	wider := *k.issuer
	if host != "" && !slices.Contains(wider.Hosts, host) {
		wider.Hosts = append(wider.Hosts, host)
	}
	fresh, err := wider.renewKeys(k.keys.Load())
	if err != nil {
		return err
	}
	k.issuer.Hosts = wider.Hosts
	k.keys.Store(fresh)
	return nil
}

var dnsName = lazy.Regexp(`^[\w-]+(\.[\w-]+)*$`)

// machineHosts returns the names and addresses of this machine, as far as the system tells them.
func machineHosts() []string {
	hosts := []string{"localhost", "127.0.0.1", "::1"}
	name, _ := os.Hostname()
	if dnsName().MatchString(name) {
		hosts = append(hosts, strings.ToLower(name))
	}

	// A machine that runs containers can have thousands of addresses, and clients limit the size of a
	// certificate.
	const maxHosts = 100
	addrs, _ := net.InterfaceAddrs()
	for _, addr := range addrs {
		network, ok := addr.(*net.IPNet)
		if ok && network.IP.IsGlobalUnicast() && len(hosts) < maxHosts {
			hosts = append(hosts, network.IP.String())
		}
	}
	return hosts
}
