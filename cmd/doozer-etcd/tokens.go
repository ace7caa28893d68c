package main

import (
	"bytes"
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
)

// tokenKeys encrypt the tokens that users get when they log in. A token has the name and secret of
// its user, so gateways need no common memory: all that share a secret accept each other's tokens.
//
// During a rotation a gateway has two keys, the newer one first. Other gateways have only the old
// one at its start, and only the new one at its end. So a token has a part for each key.
type tokenKeys []cipher.AEAD

const (
	tokenSeparator = "." // between the parts of a token
	maxTokenParts  = 2   // further parts are not tried
)

// newTokenKeys derives the keys from the secret of the program, and from the one before it, which
// can be empty. Without a secret, no other program knows the key.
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

// open returns the name and secret in a token. It is not ok if the token has expired, or comes from
// elsewhere.
func (keys tokenKeys) open(token string, now time.Time) (credential string, ok bool) {
	parts := strings.SplitN(token, tokenSeparator, maxTokenParts)
	if len(parts[0]) != len(parts[len(parts)-1]) { // logins keeps valid tokens, so a client must not pad one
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

// fitTokenToReleases returns only the first part of a token while the nodes run different releases,
// because gateways up to 1.3.0 refuse a token with two.
func fitTokenToReleases(ctx context.Context, c *client.Client, token string) string {
	first, _, hasTwo := strings.Cut(token, tokenSeparator)
	if !hasTwo {
		return token
	}
	page, err := c.Search(ctx, client.Search{Glob: ctl.NodeFile("*", ctl.Version)}, client.Local())
	differs := func(f client.File) bool { return !bytes.Equal(f.Value, page.Files[0].Value) }
	if err == nil && slices.ContainsFunc(page.Files, differs) {
		return first
	}
	return token
}
