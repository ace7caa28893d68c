// Package foreign reads what "doozer import" takes besides folders: the dumps of Consul, etcd and
// ZooKeeper, a running ZooKeeper, and Doozer's own JSON lines, which share their parser with the
// first two.
//
// It returns files, and knows no cluster. The verb decides where they go, and writes them.
package foreign

import (
	"io"
	"time"

	"github.com/ha/doozer/internal/text/textfile"
)

// Contents is what a source has.
type Contents struct {
	Files    []*File // in the order of the source
	LeftOut  LeftOut
	Caveat   string // what the source may lack, for the person who imports it
	HasText  bool   // the input has more than blanks
	HasNoEnd bool   // each file has a line of its own, so the input can be cut off without a trace

	emptyKeys []*File // of Consul and etcd
}

// File is a key or a node of a source.
type File struct {
	Path     string // as in "/a/b"; "" is the root of the source
	Value    []byte
	From     string        // its place in the source, for messages
	Session  string        // to which it belongs, or ""
	Lifetime time.Duration // 0: none
	IsDir    bool          // the source has a directory there, which can have a value
}

// LeftOut counts what a source has and Files does not.
type LeftOut struct {
	OfSessions  int  // keys and nodes that belong to sessions of Consul or ZooKeeper
	Flags       int  // keys of Consul that have lost their flags
	BeyondLimit bool // etcd has more keys than it has sent
}

// Read reads a dump in any of the formats, which it tells by their beginning. name stands for the
// input in messages. An error lists the entries that are wrong, as validate.Problems does.
func Read(in io.Reader, name string) (*Contents, error) {
	c := new(Contents)
	if err := c.readDump(textfile.NewReader(in), name); err != nil {
		return nil, err
	}
	if err := c.placeEmptyKeys(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Contents) addFile(f *File) { c.Files = append(c.Files, f) }
