package foreign

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/testenv"
)

// zooKeeperDump has the root, a directory with a value, a file, and a node of a session.
const zooKeeperDump = `ZNode Details (count=4):
----
/
----
/app
  data = eA==
----
/app/port
  data = ODA=
----
/app/lock
  ephemeralOwner = 0x1
----
Session Details (sid, timeout, ephemeralCount):
`

// Read tells the formats apart, and returns the files in the order of the source.
func TestRead(t *testing.T) {
	for name, test := range map[string]struct {
		dump    string
		files   []File
		leftOut LeftOut
	}{
		"Doozer": {
			dump: `{"path":"/b","value":"1","ttl":"10m"}` + "\n\n" + `{"path":"/a","value":"2","session":"S"}`,
			files: []File{
				{Path: "/b", Value: []byte("1"), From: "in, line 1", Lifetime: 10 * time.Minute},
				{Path: "/a", Value: []byte("2"), From: "in, line 3", Session: "S"},
			},
		},
		"Consul": {
			dump:    `[{"key":"d/","flags":7,"value":"eA=="},{"Key":"lock","Value":"","Session":"S"}]`,
			files:   []File{{Path: "/d", Value: []byte("x"), From: "in, object 1", IsDir: true}},
			leftOut: LeftOut{OfSessions: 1, Flags: 1},
		},
		"Consul, with rounded flags": {
			dump: `[{"key":"a/.lock","flags":3304740253564472300,"value":""},` +
				`{"key":"b/.lock","flags":1.6210313421097357e+19,"value":""},{"key":"c/.lock","flags":1,"value":"eA=="}]`,
			files:   []File{{Path: "/c/.lock", Value: []byte("x"), From: "in, object 3"}},
			leftOut: LeftOut{OfSessions: 2, Flags: 1},
		},
		"etcd": {
			dump:    `{"header":{},"kvs":[{"key":"YQ==","create_revision":2,"value":"eA==","lease":5}],"more":true}`,
			files:   []File{{Path: "/a", Value: []byte("x"), From: `"kvs", object 1`, Session: "etcd-lease-5"}},
			leftOut: LeftOut{BeyondLimit: true},
		},
		"ZooKeeper": {
			dump: zooKeeperDump,
			files: []File{
				{Path: "", From: "in, node /", IsDir: true},
				{Path: "/app", Value: []byte("x"), From: "in, node /app", IsDir: true},
				{Path: "/app/port", Value: []byte("80"), From: "in, node /app/port"},
			},
			leftOut: LeftOut{OfSessions: 1},
		},
	} {
		t.Run(name, func(t *testing.T) {
			contents, err := Read(strings.NewReader(test.dump), "in", Names{})
			assert.Equal(t, nil, err)
			var files []File
			for _, f := range contents.Files {
				files = append(files, *f)
			}
			assert.Equal(t, test.files, files)
			assert.Equal(t, test.leftOut, contents.LeftOut)
		})
	}
}

// jq indents an answer of etcd, and may sort its fields.
func TestIndentedEtcdAnswer(t *testing.T) {
	read := func(dump string) *Contents {
		c, err := Read(strings.NewReader(dump), "in", Names{})
		assert.Equal(t, nil, err, dump)
		for _, f := range c.Files {
			f.From = ""
		}
		return c
	}
	const kvs = `"kvs":[{"key":"YQ==","create_revision":2,"value":"eA==","lease":5},{"key":"Yg==","create_revision":3}]`
	for _, line := range []string{
		`{"header":{"cluster_id":14841639068965180000},` + kvs + `,"more":true,"count":3}`,
		`{"count":2,"header":{},` + kvs + `}`,
	} {
		var indented bytes.Buffer
		assert.Equal(t, nil, json.Indent(&indented, []byte(line), "", "  "))
		text := indented.String() + "\n"
		want := read(line)
		assert.Equal(t, want, read(text))
		assert.Equal(t, want, read(strings.ReplaceAll(text, "\n", "\r\n")))
		assert.Equal(t, 4, len(read(text+text).Files))

		_, err := Read(strings.NewReader(text[:len(text)-2]), "in", Names{})
		assert.Equal(t, "in: unexpected end of JSON input", fmt.Sprint(err))
	}
	empty, err := Read(strings.NewReader("{\n  \"header\": {}\n}\n"), "in", Names{})
	assert.T(t, err == nil && empty.HasEmptyPart && len(empty.Files) == 0, err)
}

// The error names the wrong entries in their order, and wraps the first one.
func TestReadListsProblems(t *testing.T) {
	dump := `{"path":"/a b","value":""}` + "\n" + `{"path":"/ok","value":""}` + "\n" + `{"value":""}`
	_, err := Read(strings.NewReader(dump), "in", Names{})
	assert.Tf(t, errors.Is(err, client.ErrBadPath), "the error is %v, want a bad path", err)
	assert.Equal(t, `in, line 1: "/a b": bad path: a name cannot have the character ' ', so escape it, such as by %20; `+
		`in, line 3: there is no "path"`, err.Error())
}

func TestOnlyWrittenNamesAreChecked(t *testing.T) {
	for _, dump := range []string{
		`[{"key":"a b/","value":""},{"Key":"a b/lock","Value":"","Session":"S"}]`,
		`{"header":{},"kvs":[{"key":"YSBi","create_revision":2,"value":"eA==","lease":5}]}`,
		strings.ReplaceAll(strings.Replace(zooKeeperDump, "/app/lock", "/a$b\n----\n/a$b/lock", 1), "\n", " \n"),
	} {
		_, err := Read(strings.NewReader(dump), "in", Names{})
		assert.Equal(t, nil, err, dump)
	}
	_, err := Read(strings.NewReader(`[{"key":"a b","value":""}]`), "in", Names{})
	assert.T(t, errors.Is(err, client.ErrBadPath), err)
}

func TestEmptyKeyAboveOthersIsDirectory(t *testing.T) {
	c, err := Read(strings.NewReader(`[{"key":"web","value":""},{"key":"web/a/b","value":""},{"key":"we","value":""}]`), "in", Names{})
	assert.Equal(t, nil, err)
	assert.Equal(t, []bool{true, false, false}, []bool{c.Files[0].IsDir, c.Files[1].IsDir, c.Files[2].IsDir})
}

func TestLimitIsForEachValue(t *testing.T) {
	testenv.SkipIfRace(t)
	entry := `{"key":"YQ==","create_revision":2,"value":"` + strings.Repeat("AAAA", 1<<18) + `"}`
	entries := strings.Repeat(entry+",", 17) + entry
	c, err := Read(strings.NewReader(`{"header":{},"kvs":[`+entries+`],"more":true,"count":9}`+"\n"+`{"path":"/b","value":""}`), "in", Names{})
	assert.Equal(t, nil, err)
	assert.Equal(t, 19, len(c.Files))
	assert.T(t, c.LeftOut.BeyondLimit)

	for _, begin := range []string{`[`, `{"header":{},"kvs":[`} {
		_, err = Read(io.MultiReader(strings.NewReader(begin+entry+`,{"key":"a","value":"`), endless{}), "in", Names{})
		assert.T(t, errors.Is(err, client.ErrValueTooLarge) && strings.HasPrefix(err.Error(), "in, object 2: "), err)
	}
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return copy(p, strings.Repeat("A", len(p))), nil }

func TestOtherKindsOfInput(t *testing.T) {
	for dump, says := range map[string]string{
		"A=1\nB=2\n": "file of settings", "---\na: 1\n": "file of settings",
		"db:\n  port: 1\n": "file of settings",
	} {
		_, err := Read(strings.NewReader(dump), "in", Names{})
		assert.T(t, err != nil && strings.Count(err.Error(), says) == 1, dump, err)
	}
}

func TestKnownServers(t *testing.T) {
	assert.Equal(t, []string{"127.0.0.1:2181"}, knownServers(t.Context(), []string{"no..name", "127.0.0.1"}))
}
