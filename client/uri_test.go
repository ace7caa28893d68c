package client

import (
	"net"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestParseURI(t *testing.T) {
	tests := []struct {
		in  string
		exp *URI
	}{
		{"localhost", &URI{Addrs: []string{"localhost:8046"}}},
		{"10.0.0.1:99", &URI{Addrs: []string{"10.0.0.1:99"}}},
		{"doozer:99,b", &URI{Addrs: []string{"doozer:99", "b:8046"}}},
		{":99", &URI{Addrs: []string{":99"}}},
		{"::1", &URI{Addrs: []string{"[::1]:8046"}}},
		{"[::1]", &URI{Addrs: []string{"[::1]:8046"}}},
		{"[::1]:99", &URI{Addrs: []string{"[::1]:99"}}},
		{"a,b:99,[::1]", &URI{Addrs: []string{"a:8046", "b:99", "[::1]:8046"}}},
		{"doozer:?ca=a&ca=b:99", &URI{Addrs: []string{"a:8046", "b:99"}}},
		{"doozer:?cn=c&ca=a&sk=s%26t&un=u&new=1", &URI{[]string{"a:8046"}, "c", "s&t", "u", nil}},
		{
			"doozer:?ca=a&tlsca=x&tlscert=y&tlskey=z",
			&URI{Addrs: []string{"a:8046"}, TLS: &Files{CA: "x", Cert: "y", Key: "z"}},
		},
		{"doozer:?ca=a&tlsca=", &URI{Addrs: []string{"a:8046"}, TLS: &Files{}}},
	}
	for _, tt := range tests {
		u, err := ParseURI(tt.in)
		assert.Equal(t, nil, err, tt.in)
		assert.Equal(t, tt.exp, u, tt.in)
	}
}

func TestParseURIErrors(t *testing.T) {
	tests := []struct{ in, exp string }{
		{"", `bad address "": the address is empty`},
		{"doozer:", `bad address "doozer:": a URI must have the form doozer:?ca=<address>`},
		{"doozer:?un=x", `bad address "doozer:?un=x": it names no node (ca=<address>) and no cluster (cn=<name>)`},
		{"doozer:?cn=x", `bad address "doozer:?cn=x": ` + ErrNoBoot.Error()},
		{"doozer:?ca=", `bad address "doozer:?ca=": ca=: the address is empty`},
		{"doozer:?ca=a:b:c", `bad address "doozer:?ca=a:…": ca=a:…: an address is host:port`},
		{
			"doozer:?sk=geheim&ca=:&sk=geheim",
			`bad address "doozer:?sk=…&ca=:&sk=…": ca=:: the port is not a number from 1 to 65535`,
		},
		{
			"doozer:?ca=a&tlsca=x&tlskey=z",
			`bad address "doozer:?ca=a&tlsca=x&tlskey=z": tlscert: the key needs its certificate`,
		},
		{"a,", `bad address "a,": the address is empty`},
		{"a:0", `bad address "a:0": the port is not a number from 1 to 65535`},
		{"a:http", `bad address "a:…": the port is not a number from 1 to 65535`},
		{"http://a:80", `bad address "http://a:80": an address is host:port`},
	}

	for _, tt := range tests {
		_, err := ParseURI(tt.in)
		assert.T(t, err != nil, tt.in)
		assert.Equal(t, tt.exp, err.Error())
	}
	_, err := ParseURI("doozer:?ca=%zz")
	assert.T(t, err != nil)
}

func FuzzParseURI(f *testing.F) {
	f.Add("doozer:?ca=a&ca=b:99&sk=x")
	f.Add("[::1]:99")
	f.Fuzz(func(t *testing.T, s string) {
		u, err := ParseURI(s)
		if err != nil {
			return
		}
		for _, addr := range u.Addrs {
			if _, port, err := net.SplitHostPort(addr); err != nil || port == "" {
				t.Errorf("%q gives address %q: %v", s, addr, err)
			}
		}
	})
}

// A secret does not get into the text of an error, which is printed and logged.
func TestAddressErrorsKeepTheSecret(t *testing.T) {
	for _, uri := range []string{
		"doozer:?ca=host:99999&sk=hunter2",
		"doozer:?sk=hunter2",
		"doozer:?cn=shop&sk=hunter2",
		"doozer:?ca=host&x=%zz&sk=hunter2",
		"doozer:ca=host&sk=hunter2",
	} {
		_, err := ParseURI(uri)
		assert.NotEqual(t, nil, err)
		assert.T(t, !strings.Contains(err.Error(), "hunter2"), err)
	}
	_, err := Config{Boot: "doozer:?ca=host:x&sk=hunter2"}.Dial(t.Context(), "doozer:?cn=shop")
	assert.NotEqual(t, nil, err)
	assert.T(t, !strings.Contains(err.Error(), "hunter2"), err)
}

// Each misspelling would send a secret without TLS, or not at all.
func TestMisspeltOptions(t *testing.T) {
	for name, want := range map[string]string{
		"tls_ca":       "tlsca=",
		"TLSCA":        "tlsca=",
		"tlsac":        "tlsca=",
		"tlscaa":       "tlsca=",
		"tls":          "tlsca=",
		"cafile":       "tlsca=",
		"tlscrt":       "tlscert=",
		"tls-cert":     "tlscert=",
		"tlskeys":      "tlskey=",
		"key":          "tlskey=",
		"cas":          "ca=",
		"CA":           "ca=",
		"ca2":          "ca=",
		"ac":           "ca=",
		"ks":           "sk=",
		"secret":       "sk=",
		"cnn":          "cn=",
		"tlscert_file": "tlscert=",
		"tls-key-path": "tlskey=",
		"ca_cert":      "tlsca=",
		"sslrootcert":  "tlsca=",
		"ssl_ca":       "tlsca=",
		"tlsCaFile":    "tlsca=",
		"rwsecret":     "sk=",
		"secret_key":   "sk=",
		"password":     "sk=",
		"key_file":     "tlskey=",
	} {
		_, err := ParseURI("doozer:?ca=10.0.0.1&sk=GEHEIM&" + name + "=x")
		if err == nil || !strings.Contains(err.Error(), "is it "+want) || strings.Contains(err.Error(), "GEHEIM") {
			t.Errorf("%s: %v", name, err)
		}
	}
	for _, name := range []string{"comment", "db", "us", "id", "x", "zone", "run", "user", "2", "keyspace"} {
		if _, err := ParseURI("doozer:?ca=10.0.0.1&" + name + "=x"); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestErrorsWithoutSecrets(t *testing.T) {
	for _, uri := range []string{
		"doozer:?ca=10.0.0.1:x?sk=GEHEIM", "doozer:?ca=10.0.0.1:30020sk=GEHEIM", "doozer:?ca=a%26sk%3DGEHEIM",
		"doozer:?ca=a&sk=1%GEHEIM",
		"10.0.0.1:30020&sk=GEHEIM", "doozer:?ca=a;sk=GEHEIM", "user:GEHEIM@host",
	} {
		if _, err := ParseURI(uri); err == nil || strings.Contains(err.Error(), "GE") {
			t.Errorf("%s: %v", uri, err)
		}
	}
}
