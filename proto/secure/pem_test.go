package secure_test

import (
	"encoding/pem"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"unicode/utf16"

	"github.com/ha/doozer/proto/secure"
	"github.com/ha/doozer/proto/secure/securetest"
)

// TestBundlesAsPeopleMakeThem joins three authorities in the ways that editors and cat do. All of
// them count.
func TestBundlesAsPeopleMakeThem(t *testing.T) {
	first, second, third := securetest.New(t, "first"), securetest.New(t, "second"), securetest.New(t, "third")
	text := func(a *securetest.Authority) string {
		b, err := os.ReadFile(a.File())
		if err != nil {
			t.Fatal(err)
		}
		return string(b)
	}

	all := text(first) + text(second) + text(third)
	wide := []byte{0xff, 0xfe}
	for _, unit := range utf16.Encode([]rune(all)) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}

	for name, bundle := range map[string]string{
		"as it is":         all,
		"byte order marks": "\ufeff" + text(first) + "\ufeff" + text(second) + "\ufeff" + text(third),
		"no last line feed": strings.TrimSpace(text(first)) + strings.TrimSpace(text(second)) +
			strings.TrimSpace(text(third)),
		"CR LF":      strings.ReplaceAll(all, "\n", "\r\n"),
		"CR":         strings.ReplaceAll(all, "\n", "\r"),
		"one line":   strings.ReplaceAll(all, "\n", " "),
		"UTF-16":     string(wide),
		"with words": "first:\n" + text(first) + "second\n" + text(second) + text(third) + "end",
	} {
		path := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(path, []byte(bundle), 0o600); err != nil {
			t.Fatal(err)
		}
		for _, a := range []*securetest.Authority{first, second, third} {
			node := a.Node(t)
			node.CA = path
			if err := usable(t, node); err != nil {
				t.Errorf("%s: %v", name, err)
			}
		}
	}
}

// usable reports whether a node's certificate is signed by one of its authorities.
func usable(t *testing.T, files secure.Files) error {
	keys, err := secure.Open(files)
	if err != nil {
		return err
	}
	return keys.At("127.0.0.1")
}

func TestDamagedBundles(t *testing.T) {
	good, err := os.ReadFile(securetest.New(t, "good").File())
	if err != nil {
		t.Fatal(err)
	}

	for want, text := range map[string]string{
		"1 of 2 parts":             string(good) + strings.Replace(string(good), "-----END", "----END", 1),
		"certificate 2 of it":      string(good) + "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n",
		"has no certificate in it": "a letter",
		"is larger than":           strings.Repeat("x", 17<<20),
	} {
		path := filepath.Join(t.TempDir(), "ca.pem")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := (secure.Files{CA: path}).Usable(); err == nil || !strings.Contains(err.Error(), want) ||
			!strings.Contains(err.Error(), path) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}

// TestUnusablePairs has certificates and keys as other tools save them. Each error names the cause.
func TestUnusablePairs(t *testing.T) {
	ca := securetest.New(t, "ca")
	good := ca.Node(t)
	read := func(path string) []byte {
		text, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return text
	}

	cert, key, authority := read(good.Cert), read(good.Key), read(good.CA)
	der, _ := pem.Decode(cert)
	keyDER, _ := pem.Decode(key)
	locked := pem.EncodeToMemory(&pem.Block{Type: "ENCRYPTED PRIVATE KEY", Bytes: []byte("encrypted")})
	oldLocked := pem.EncodeToMemory(&pem.Block{
		Type:    "EC PRIVATE KEY",
		Headers: map[string]string{"Proc-Type": "4,ENCRYPTED"},
		Bytes:   []byte("encrypted"),
	})

	for _, c := range []struct {
		want      string
		cert, key []byte
	}{
		{"the key has a password", cert, locked},
		{"the key has a password", cert, oldLocked},
		{"an OpenSSH key", cert, pem.EncodeToMemory(&pem.Block{Type: "OPENSSH PRIVATE KEY", Bytes: []byte("key")})},
		{"PKCS #7", pem.EncodeToMemory(&pem.Block{Type: "PKCS7", Bytes: []byte("certificates")}), key},
		{
			"a certificate signing request",
			pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE REQUEST", Bytes: []byte("request")}),
			key,
		},
		{"the certificate or the key is empty", nil, key},
		{"has to be the first one in its file", slices.Concat(authority, cert), key},
		{"DER", der.Bytes, key},
		{"DER", cert, keyDER.Bytes},
	} {
		files := secure.Files{
			CA:   good.CA,
			Cert: filepath.Join(t.TempDir(), "cert"),
			Key:  filepath.Join(t.TempDir(), "key"),
		}
		if err := errors.Join(os.WriteFile(files.Cert, c.cert, 0o600),
			os.WriteFile(files.Key, c.key, 0o600)); err != nil {
			t.Fatal(err)
		}
		if err := files.Usable(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%v, want %q", err, c.want)
		}
	}
}
