package etcdkey

import (
	"testing"

	"github.com/bmizerany/assert"
)

func TestEncodeKey(t *testing.T) {
	for key, name := range map[string]string{
		"/registry/pods/default/web-1": ".registry.pods.default.web-1",
		"/services/web/10.0.0.1:8080":  ".services.web.10.%0.%0.%1:8080",
		"/service/batman/":             ".service.batman.+",
		"//":                           "..+",
		"a b\x00":                      "a,20b,00",
		"a=[1]`{ü}":                    "a:þDZþB1ZþD_þ0ø7BøC3øBCø7D",
	} {
		assert.Equal(t, name, Encode(key))
	}
}

func TestDecodeKeyRefusesOtherNames(t *testing.T) {
	for _, name := range []string{
		"a.", ".+a", "+", "%", ",", ",2", ",2x", ",2D", ",2d", "ø", "ø7", "ø7A", "øG0", "þ", "aþ1", ":þA", "Zþ0", "ü",
	} {
		key, ok := Decode(name)
		assert.T(t, !ok, name, key)
	}
}

func FuzzDecodeKey(f *testing.F) {
	f.Add(".registry.10.%0,20:þDø7B.+")
	f.Add("Zþ")
	f.Fuzz(func(t *testing.T, name string) {
		if key, ok := Decode(name); ok {
			assert.Equal(t, name, Encode(key))
		}
	})
}

func TestIsPlace(t *testing.T) {
	for _, c := range []struct {
		key, session string
		want         bool
	}{
		{"/locks/a/694d7a1b2c3d4e5f", "etcd:694d7a1b2c3d4e5f", true},
		{"leader/2a", "teams:etcd:000000000000002a", true},
		{"leader/-2", "etcd:fffffffffffffffe", true},
		{"/services/web-2a", "etcd:000000000000002a", false},
		{"/services/10.0.0.2", "etcd:0000000000000002", false},
		{"leader/2b", "etcd:000000000000002a", false},
		{"leader/2a", "000000000000002a", false},
		{"leader/2a", "host:2a", false},
	} {
		assert.Equal(t, c.want, IsPlace(Dir+"/"+Encode(c.key), c.session), c)
	}
}
