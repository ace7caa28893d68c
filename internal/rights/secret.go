package rights

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"fmt"
	"strings"
)

// Secret is what a user's file has of a secret: its hash. A quick hash is enough, because secrets
// are long and random.
type Secret struct {
	ID   string // a name for people
	Salt [16]byte
	Hash [sha256.Size]byte
}

// MinSecret is how many characters a secret has, at least.
const MinSecret = 20

// NewSecret returns the entry for a secret in plain text, with a random salt.
func NewSecret(id, plain string) (Secret, error) {
	if len(plain) < MinSecret {
		return Secret{}, fmt.Errorf("the secret has %d characters: it needs at least %d, and should be random",
			len(plain), MinSecret)
	}
	s := Secret{ID: id}
	rand.Read(s.Salt[:]) // never fails
	s.Hash = s.hashOf([]byte(plain))
	return s, checkSecretID(id)
}

func checkSecretID(id string) error {
	if !isPlainName(id) {
		return fmt.Errorf("%.80q is not a valid id for a secret: use 1 to %d characters of A-Z a-z 0-9 . - _", id, maxName)
	}
	return nil
}

func (s *Secret) hashOf(plain []byte) [sha256.Size]byte {
	h := sha256.New()
	h.Write(s.Salt[:])
	h.Write(plain)
	return [sha256.Size]byte(h.Sum(nil))
}

// Matches reports, in constant time, whether plain is the secret.
func (s *Secret) Matches(plain []byte) bool {
	hash := s.hashOf(plain)
	return subtle.ConstantTimeCompare(hash[:], s.Hash[:]) == 1
}

// String returns the secret as a line of a user's file.
func (s Secret) String() string {
	return fmt.Sprintf("secret %s %x %x", s.ID, s.Salt, s.Hash)
}

// parseSecret reads the part of a line after the word "secret".
func parseSecret(text string) (s Secret, err error) {
	parts := strings.Fields(text)
	if len(parts) != 3 {
		return s, fmt.Errorf("a secret has an id, a salt and a hash, and not %d parts", len(parts))
	}

	s.ID = parts[0]
	if err := checkSecretID(s.ID); err != nil {
		return s, err
	}
	if err := decodeHex(s.Salt[:], parts[1]); err != nil {
		return s, fmt.Errorf("the salt: %w", err)
	}

	if err := decodeHex(s.Hash[:], parts[2]); err != nil {
		return s, fmt.Errorf("the hash: %w", err)
	}
	return s, nil
}

func decodeHex(to []byte, text string) error {
	b, err := hex.DecodeString(text)
	if err == nil && len(b) != len(to) {
		err = fmt.Errorf("got %d bytes, expected %d", len(b), len(to))
	}
	copy(to, b)
	return err
}
