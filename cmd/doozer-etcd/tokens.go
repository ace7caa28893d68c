package main

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"strings"
	"time"
)

// tokenKeys encrypt the tokens that users get when they log in. A token contains its user's name and
// secret, so gateways need no shared state: all gateways with the same secret accept each other's
// tokens.
//
// During a secret rotation a gateway has two keys, the newer key first. Other gateways may still have
// only the old key, or already only the new key. So a token has one part for each key.
type tokenKeys []cipher.AEAD

const (
	tokenSeparator = "." // between the parts of a token
	maxTokenParts  = 2   // one part for the new key, and one for the old key
)

// newTokenKeys derives the keys from the gateway's secret, and from its previous secret old, which can
// be empty. Without a secret the key is random, so no other gateway accepts the tokens.
func newTokenKeys(secret, old string) (keys tokenKeys, err error) {
	if secret == "" {
		secret = rand.Text()
	}
	secrets := []string{secret}
	if old != "" {
		secrets = append(secrets, old)
	}

	for _, secret := range secrets {
		key, err := hkdf.Key(sha256.New, []byte(secret), nil, "tokens of doozer-etcd", 32)
		if err != nil {
			return nil, err
		}
		block, err := aes.NewCipher(key)
		if err != nil {
			return nil, err
		}
		aead, err := cipher.NewGCMWithRandomNonce(block)
		if err != nil {
			return nil, err
		}
		keys = append(keys, aead)
	}
	return keys, nil
}

// newToken returns a token for a user's name and secret, as in "deploy:6MSKHYCO3WEZ2U3LTODGJ74JPK".
func (keys tokenKeys) newToken(credential string, expires time.Time) string {
	plain := append(binary.BigEndian.AppendUint64(nil, uint64(expires.Unix())), credential...)
	var parts []string
	for _, key := range keys {
		parts = append(parts, base64.RawURLEncoding.EncodeToString(key.Seal(nil, nil, plain, nil)))
	}
	return strings.Join(parts, tokenSeparator)
}

// open decrypts a token, and returns the user's name and secret. ok is false if the token has expired,
// or was not encrypted with one of keys.
func (keys tokenKeys) open(token string, now time.Time) (credential string, ok bool) {
	parts := strings.SplitN(token, tokenSeparator, maxTokenParts)
	// Reject parts of unequal length. Valid tokens are cached, so a client could otherwise fill the
	// memory with padded tokens.
	if len(parts[0]) != len(parts[len(parts)-1]) {
		return "", false
	}
	for _, part := range parts {
		sealed, err := base64.RawURLEncoding.DecodeString(part)
		if err != nil {
			return "", false
		}
		for _, key := range keys {
			plain, err := key.Open(nil, nil, sealed, nil)
			if err == nil && len(plain) >= 8 && now.Unix() < int64(binary.BigEndian.Uint64(plain)) {
				return string(plain[8:]), true
			}
		}
	}
	return "", false
}
