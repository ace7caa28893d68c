package access

import (
	"crypto/hmac"
	"crypto/rand"
	"encoding/binary"
	"slices"
)

// NonceLen is the length of a nonce, in bytes.
const NonceLen = 32

// Nonce returns random bytes that were never used before.
func Nonce() []byte {
	b := make([]byte, NonceLen)
	rand.Read(b) // never fails
	return b
}

// Side is the end of a connection that proves its knowledge. The proofs of both sides differ, so a
// proof cannot be sent back to the node that made it.
type Side string

// The sides of a connection between peers.
const (
	Caller   Side = "caller"
	Listener Side = "listener"
)

// Key proves that a node knows one of the secrets for writes.
type Key []byte

func newKey(secret string) Key {
	return hmacOf([]byte(secret), []byte("doozer: the key of peers' proofs"))
}

// Guarded reports whether secrets are set. Then nodes have to prove to each other that they know the
// secret for writes, except with [Secrets.Optional].
func (s *Secrets) Guarded() bool { return len(s.keys) > 0 }

// IsChanging reports whether a secret for writes is being set or replaced: nodes with only the
// earlier setting are accepted, too.
func (s *Secrets) IsChanging() bool {
	return len(s.keys) > 1 || s.Guarded() && s.Everybody() == Write
}

// Proof returns a proof that one side knows the secret, and has sent and received these parts in
// this order. It can only be verified with the secret. One of the parts must be a nonce of the
// other side, so that the proof cannot be used on another connection or at another time.
func (k Key) Proof(by Side, parts ...[]byte) []byte {
	transcript := appendSized(nil, []byte("doozer peer 1"))
	transcript = appendSized(transcript, []byte(by))
	for _, part := range parts {
		transcript = appendSized(transcript, part)
	}
	return hmacOf(k, transcript)
}

// Proof returns a proof that this side knows the oldest valid secret for writes: see [Key.Proof]. It
// panics if no secret is set.
func (s *Secrets) Proof(by Side, parts ...[]byte) []byte {
	if !s.Guarded() {
		panic("access: a proof of no secret")
	}
	return s.Proofs(by, parts...)[0]
}

// Proofs returns a proof for each secret for writes. The oldest secret comes first, because all
// nodes know it until the last one has received the new secret.
func (s *Secrets) Proofs(by Side, parts ...[]byte) (proofs [][]byte) {
	for _, key := range slices.Backward(s.keys) {
		proofs = append(proofs, key.Proof(by, parts...))
	}
	return proofs
}

// Proves reports, in constant time, whether proof is the Proof for these parts, by any of the
// secrets.
func (s *Secrets) Proves(proof []byte, by Side, parts ...[]byte) bool {
	return s.KeyOf([][]byte{proof}, by, parts...) != nil
}

// KeyOf returns the newest key that made one of the proofs for these parts, or nil.
func (s *Secrets) KeyOf(proofs [][]byte, by Side, parts ...[]byte) Key {
	for _, key := range s.keys {
		want := key.Proof(by, parts...)
		if slices.ContainsFunc(proofs, func(proof []byte) bool { return hmac.Equal(proof, want) }) {
			return key
		}
	}
	return nil
}

// appendSized appends a part after its length. So transcripts of different parts always differ.
func appendSized(b, part []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(len(part)))
	return append(b, part...)
}
