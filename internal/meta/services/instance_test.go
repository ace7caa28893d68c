package services

import (
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

func TestParseInstance(t *testing.T) {
	v4, v6 := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("2001:db8::1")
	for value, want := range map[string]Instance{
		"10.0.0.1:80":             {Addr: v4, Port: 80, Weight: 1},
		"10.0.0.1:80\n":           {Addr: v4, Port: 80, Weight: 1}, // as echo writes it
		"10.0.0.1":                {Addr: v4, Weight: 1},
		"[::ffff:10.0.0.1]:80":    {Addr: v4, Port: 80, Weight: 1},
		"[2001:db8::1]:80":        {Addr: v6, Port: 80, Weight: 1},
		"2001:db8::1":             {Addr: v6, Weight: 1},
		"DB1\n":                   {Name: "db1", Weight: 1}, // as hostname writes it
		"db1.example.com.:5432":   {Name: "db1.example.com", Port: 5432, Weight: 1},
		`{"host":"10.0.0.1"}`:     {Addr: v4, Weight: 1},
		`{"host":"db1","port":1}`: {Name: "db1", Port: 1, Weight: 1},
		`{"host":"2001:db8::1","port":80,"priority":2,"weight":0,"tags":["eu","new"],"version":"1.2"}`: {
			Addr: v6, Port: 80, Priority: 2, Tags: []string{"eu", "new"}},
		// as templates write it
		`{"host":"db1","port":"5432","priority":"1","weight":"2"}`: {Name: "db1", Port: 5432, Priority: 1, Weight: 2},
		`{"host":"db1","port":5432.0,"weight":null}`:               {Name: "db1", Port: 5432, Weight: 1},
		`{"host":"10.0.0.1:80","tags":"eu, new"}`: {
			Addr:   v4,
			Port:   80,
			Weight: 1,
			Tags:   []string{"eu", "new"},
		},
		`{"host":"[2001:db8::1]","port":80,"tags":""}`: {Addr: v6, Port: 80, Weight: 1},
		"[2001:db8::1]":                       {Addr: v6, Weight: 1},
		`"10.0.0.1:80"`:                       {Addr: v4, Port: 80, Weight: 1}, // as "docker run --env-file" keeps it
		"\ufeff10.0.0.1:80\r\n":               {Addr: v4, Port: 80, Weight: 1}, // as Notepad saves it
		"\xff\xfed\x00b\x001\x00\r\x00\n\x00": {Name: "db1", Weight: 1},        // as PowerShell saves it
	} {
		got, err := ParseInstance([]byte(value))
		assert.Equal(t, nil, err, value)
		assert.Equal(t, want, got, value)
	}
}

func TestParseInstanceErrors(t *testing.T) {
	for value, want := range map[string]string{
		"":                               "no host",
		"{}":                             "no host",
		`{"Address":"h","Port":80}`:      `the key "host"`,
		":80":                            "no host",
		"[::]:80":                        "all addresses",
		"0.0.0.0:80":                     "all addresses",
		"fe80::1%eth0":                   "one machine",
		"10.0.0.1:http":                  "1 to 65535",
		"10.0.0.1:0":                     "1 to 65535",
		"10.0.0.1:65536":                 "1 to 65535",
		"10.0.0.256:80":                  "neither",
		"10.0.0":                         "neither",
		"http://10.0.0.1:80/":            "host:port",
		"a b":                            "neither",
		"-a":                             "neither",
		"a..b":                           "neither",
		strings.Repeat("a", 64):          "neither",
		strings.Repeat("a.", 126) + "ab": "neither",
		`{"host":"a","port":"http"}`:     "port has to be a whole number",
		`{"host":"a","port":""}`:         "JSON",
		`{"host":"a","port":70000}`:      "port is \"70000\"",
		`{"host":"a","port":"-1"}`:       "port is \"-1\"",
		`{"host":"a","weight":0.5}`:      "weight is \"0.5\"",
		`{"host":"a:80","port":81}`:      "port 80, and port is 81",
		`{"host":"a","tags":[1]}`:        "tags has to be a list of strings",
		`{"host":"a","tags":{}}`:         "tags has to be a list of strings",
		`{"host":"a","weight":true}`:     "weight has to be a whole number",
		`{"host":["a"]}`:                 "host has to be a string",
		"a\x00b\x00":                     "UTF-16",
		`{"host":"a"`:                    "JSON",
		`["10.0.0.1:80"]`:                "host:port",
	} {
		_, err := ParseInstance([]byte(value))
		assert.T(t, err != nil && strings.Contains(err.Error(), want), value, err)
	}
}

func TestInstanceString(t *testing.T) {
	for _, text := range []string{"10.0.0.1:80", "10.0.0.1", "[2001:db8::1]:80", "[2001:db8::1]", "db1:5432", "db1"} {
		in, err := ParseInstance([]byte(text))
		assert.Equal(t, nil, err)
		assert.Equal(t, text, in.String())
	}
}

func FuzzParseInstance(f *testing.F) {
	for _, value := range []string{
		"10.0.0.1:80", "[::1]:1", "db1", `{"host":"a","port":1}`, `{"host":"[::1]","port":"1","tags":"a"}`, "[::1]",
		"a:b:c",
	} {
		f.Add([]byte(value))
	}
	f.Fuzz(func(t *testing.T, value []byte) {
		in, err := ParseInstance(value)
		if err != nil {
			return
		}
		if in.Addr.IsValid() == (in.Name != "") {
			t.Errorf("%q has an address and a name, or neither: %+v", value, in)
		}
		again, err := ParseInstance([]byte(in.String()))
		if err != nil || again.String() != in.String() {
			t.Errorf("%q is %q, which is %+v, %v", value, in, again, err)
		}
	})
}

func TestFiles(t *testing.T) {
	st, err := store.New(store.Config{})
	assert.Equal(t, nil, err)
	for i, f := range [][2]string{
		{"/services/web/b", "10.0.0.2:80"}, {"/services/web/a", "10.0.0.1:80"}, {"/services/db/x", "?"},
		{"/services/file", "10.0.0.3:80"}, {"/services/a/b/c", "10.0.0.4:80"}, {"/services2/a/b", "10.0.0.5:80"},
	} {
		m, err := store.EncodeSet(f[0], []byte(f[1]), store.Clobber)
		assert.Equal(t, nil, err)
		assert.Equal(t, nil, st.Apply([]store.Entry{{Seqn: int64(i + 1), Mutation: m}}, int64(i+1), nil)[0])
	}

	var got []string
	for f := range Files(st.View(), DefaultDir) {
		if f.Err != nil {
			f.ID += " is wrong"
		}
		got = append(got, f.Service+" "+f.ID+" "+f.Instance.String())
	}
	assert.Equal(t, []string{"db x is wrong ", "web a 10.0.0.1:80", "web b 10.0.0.2:80"}, got)
	assert.Equal(t, 0, len(slices.Collect(Files(st.View(), "/"))))
}
