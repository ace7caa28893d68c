package foreign

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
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
			contents, err := Read(strings.NewReader(test.dump), "in")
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

// The error names the wrong entries in their order, and wraps the first one.
func TestReadListsProblems(t *testing.T) {
	dump := `{"path":"/a b","value":""}` + "\n" + `{"path":"/ok","value":""}` + "\n" + `{"value":""}`
	_, err := Read(strings.NewReader(dump), "in")
	assert.Tf(t, errors.Is(err, client.ErrBadPath), "the error is %v, want a bad path", err)
	assert.Equal(t, `in, line 1: "/a b": bad path; in, line 3: there is no "path"`, err.Error())
}
