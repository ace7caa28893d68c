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
		{"doozer:?cn=c&ca=a&sk=s%26t&un=u&dn=Shop&", &URI{[]string{"a:8046"}, "c", "s&t", "u", nil}},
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

// A misspelling would send a secret without TLS, or not at all. The name can be a part of the secret.
func TestUnknownOptions(t *testing.T) {
	for _, option := range []string{"tls_ca=x", "TLSCA=x", "CA=x", "password=GEHEIM", "zone=x", "GEHEIM", "=x"} {
		_, err := ParseURI("doozer:?ca=10.0.0.1&sk=GEHEIM&" + option)
		if err == nil || !strings.Contains(err.Error(), "an option other than") || strings.Contains(err.Error(), "GEHEIM") {
			t.Errorf("%s: %v", option, err)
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
