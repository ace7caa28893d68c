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

// Contents is the result of reading a source.
type Contents struct {
	Files        []*File // in the order of the source
	Exclusions   []Exclusion
	LeftOut      LeftOut
	Caveat       string // a warning for the user about data that may be missing
	HasText      bool   // the input has more than blanks
	HasNoEnd     bool   // the input is JSON lines, whose truncation cannot be detected
	HasEmptyPart bool   // the input has an answer of etcd without keys

	names     Names
	emptyKeys []*File // Consul and etcd keys with an empty value, which may be directories
}

// File is a key or a node of a source.
type File struct {
	Path     string // as in "/a/b"; "" is the root of the source
	Value    []byte
	From     string        // the entry's location in the source, for messages
	Session  string        // the session that owns the file, or ""
	Lifetime time.Duration // the TTL, or 0 for none
	IsDir    bool          // the entry is a directory in the source, where it can also have a value
}

// Exclusion is the line in which "doozer export" records a value of -exclude.
type Exclusion struct {
	Glob     string `json:"exclude"`
	Exported string `json:"exported"` // the directory that was exported; "" stands for the import's target
	From     string `json:"-"`        // the line's location in the source, for messages
}

// LeftOut counts the parts of a source that are missing from Contents.Files.
type LeftOut struct {
	OfSessions  int  // keys and nodes that belong to sessions of Consul or ZooKeeper
	Flags       int  // Consul keys whose flags were dropped
	Outside     int  // entries outside Names.Strip
	BeyondLimit bool // etcd has more keys than it has sent
}

// Read reads a dump in any of the formats, which it tells by their beginning. name stands for the
// input in messages. An error lists the entries that are wrong, as validate.Problems does.
func Read(in io.Reader, name string, names Names) (*Contents, error) {
	c := &Contents{names: names}
	if err := c.readDump(textfile.NewReader(in), name); err != nil {
		return nil, err
	}
	if err := c.placeEmptyKeys(); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *Contents) addFile(f *File) { c.Files = append(c.Files, f) }
