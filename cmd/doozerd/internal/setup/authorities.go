package setup

import (
	"slices"
	"strings"

	"github.com/ha/doozer/proto/secure"
)

// authorities are the CAs of a cluster file or a machine, as PEM. There are two during a rotation.
type authorities struct {
	cas  []string // the CA certificates, the oldest first
	keys []string // the CAs' private keys; nodes sign with the last key
}

// indexOfKey returns the position of the CA that a key belongs to, or -1.
func (a authorities) indexOfKey(key string) int {
	for i, ca := range slices.Backward(a.cas) {
		if secure.CheckSigner([]string{ca}, key) == nil {
			return i
		}
	}
	return -1
}

// signingKey returns the key with which nodes sign, or "".
func (a authorities) signingKey() string {
	if len(a.keys) == 0 {
		return ""
	}
	return a.keys[len(a.keys)-1]
}

// signer returns the position of the CA that signs, or -1.
func (a authorities) signer() int { return a.indexOfKey(a.signingKey()) }

// nextKey returns the key of the newest CA, if nodes do not sign with it yet, as early in a rotation.
// Otherwise it returns "".
func (a authorities) nextKey() string {
	for _, key := range a.keys {
		if i := a.indexOfKey(key); i == len(a.cas)-1 && i > a.signer() {
			return key
		}
	}
	return ""
}

// keyFileText returns the content of a node's CA key file. The node signs with the first key. During a
// rotation the next CA's key follows, so that the rotation survives the loss of the cluster file.
func (a authorities) keyFileText() string { return a.signingKey() + a.nextKey() }

// blocks returns the PEM blocks that end a cluster file. The keys precede the certificates, so that a
// truncated file cannot be valid with a different last key, which is the signing key.
func (a authorities) blocks() string { return strings.Join(slices.Concat(a.keys, a.cas), "") }

// trusts reports whether ca is one of the CAs.
func (a authorities) trusts(ca string) bool { return slices.Contains(a.cas, ca) }

// isBefore reports whether a is from an earlier step of a rotation than the installed CAs: it lacks
// the newest of them, has an older one that they have dropped, or signs with an older one.
func (a authorities) isBefore(installed authorities) bool {
	if !slices.ContainsFunc(a.cas, installed.trusts) {
		return false
	}
	return !a.trusts(installed.cas[len(installed.cas)-1]) || !installed.trusts(a.cas[0]) ||
		a.keys != nil && a.signer() < a.indexOfKey(installed.signingKey())
}
