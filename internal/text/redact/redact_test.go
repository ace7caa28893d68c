package redact

import (
	"strings"
	"testing"
)

func TestAddress(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.1:8046, [::1]:8046":                 "10.0.0.1:8046, [::1]:8046",
		"doozer:?ca=10.0.0.1&tlsca=/etc/ca.pem":     "doozer:?ca=10.0.0.1&tlsca=/etc/ca.pem",
		"doozer:?ca=10.0.0.1&sk=SECRET&cn=prod":     "doozer:?ca=10.0.0.1&sk=…&cn=prod",
		"doozer:?ca=10.0.0.1&sk=x&SECRET&ks=SECRET": "doozer:?ca=10.0.0.1&sk=…&…&…",
	} {
		if got := Address(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}

// TestNoSecretIsShown uses addresses with mistakes.
func TestNoSecretIsShown(t *testing.T) {
	for _, text := range []string{
		"doozer:?ca=10.0.0.1:30020?sk=SECRET", "doozer:?ca=10.0.0.1%26sk=SECRET", "doozer:?ca=10.0.0.1;sk=SECRET",
		"doozer:ca=10.0.0.1&sk=SECRET",
		"doozer://10.0.0.1?sk=SECRET", "10.0.0.1:30020&sk=SECRET", "10.0.0.1:30020%26sk%3DSECRET",
		"http://user:SECRET@host:8046", "user:SECRET@host",
		"doozer:?ca=127.0.0.1:SECRET", "127.0.0.1:8046,127.0.0.1:SECRET", "doozer:?ca=SECRET@127.0.0.1:8046",
		"[::1]:SECRET", "http://a:SECRET",
		"doozer:?SK=SECRET", "doozer:?secret=SECRET", "DOOZER:?tlsca=ca.pem?sk=SECRET", `"doozer:?sk=SECRET"`,
		"doozer:?tlsca=ca.pem%26sk%3dSECRET",
	} {
		if got := Address(text); strings.Contains(got, "SECRET") {
			t.Errorf("%q: %q", text, got)
		}
	}
}

func TestMessage(t *testing.T) {
	for text, want := range map[string]string{
		`unexpected argument "doozer:?ca=a&sk=SECRET&cn=b"`: `unexpected argument "doozer:?ca=a&sk=…&cn=b"`,
		`lookup a%26sk%3DSECRET: no such host`:              `lookup a%26sk%3D… no such host`,
		`parse "http://user:SECRET@host:80": bad port`:      `parse "http://user:…@host:80": bad port`,
		"the disk=full task=x":                              "the disk=full task=x",
	} {
		if got := Message(text); got != want {
			t.Errorf("%q: %q, want %q", text, got, want)
		}
	}
}
