// Package savedcopy reads and writes the file in which a mirror keeps its files. doc/proto.md
// describes the format.
//
// A new content replaces the file as a whole. The file also has the time at which a node last confirmed
// that the copy was current. Only that time changes in place, because it is renewed every few seconds.
// It has a fixed length and lies in the first sector, so a power cut leaves the old time or the new one.
package savedcopy

import (
	"bufio"
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/ha/doozer/internal/text/lazy"
)

const version = 1

// Source identifies the mirror that a copy belongs to.
type Source struct {
	Addresses []string `json:"addresses"` // the addresses of the cluster, sorted
	Glob      string   `json:"glob"`
	User      string   `json:"user"` // a hash of the user's name; empty without a user
}

// checkSame returns an error unless the copy belongs to the wanted source. The error's text is worded to
// follow the file's name. cluster is the id of the cluster that answers, or "". In an outage only the
// addresses identify the cluster, and one in common is enough, because nodes get replaced.
func (h header) checkSame(wanted Source, cluster string) error {
	s := h.Source
	isShared := func(addr string) bool { return slices.Contains(wanted.Addresses, addr) }
	switch {
	case !slices.ContainsFunc(s.Addresses, isShared) && (cluster == "" || cluster != h.Cluster):
		return fmt.Errorf("is for other addresses: %.200q", strings.Join(s.Addresses, ","))
	case s.Glob != wanted.Glob:
		return fmt.Errorf("is for another glob: %.200q", s.Glob)
	case s.User != wanted.User:
		return errors.New("is for another user")
	}
	return nil
}

// File is a file of the tree.
type File struct {
	Path  string
	Rev   int64
	Value []byte
}

// Content is a state of the tree.
type Content struct {
	Rev   int64
	Time  time.Time // when a node last confirmed that the state was current
	Files iter.Seq[File]

	Cluster string // the id that the cluster had before any recovery; "" if unknown
}

// header is the JSON of a copy without the files.
type header struct {
	Version int       `json:"version"`
	Time    time.Time `json:"time"`
	Source
	Cluster string `json:"cluster"`
	Rev     int64  `json:"rev"`
}

type jsonFile struct {
	Path   string  `json:"path"`
	Rev    int64   `json:"rev"`
	Value  *string `json:"value,omitempty"`
	Base64 []byte  `json:"base64,omitempty"`
}

// Copy is a handle for the file of a saved copy. One goroutine at a time may use it. Several processes
// may use the same file: the last write wins.
type Copy struct {
	name   string
	source Source

	head    []byte // the header that this Copy last wrote; nil if there is none
	rev     int64  // the revision in head
	cluster string // the cluster id last passed to Write or Read
}

// Open returns the copy in the named file. The file need not exist, but its directory must. Open follows
// symbolic links, and deletes temporary files that killed processes have left.
func Open(name string, source Source) (*Copy, error) {
	if name == "" {
		return nil, errors.New("the saved copy has no name")
	}
	name, err := resolveName(name)
	if err != nil {
		return nil, fmt.Errorf("the saved copy: %w", err)
	}
	c := &Copy{name: name, source: source}
	c.removeTemporary(abandonedAfter)
	return c, nil
}

// maxLinks is how many links there may be on the way to a file, as with the kernel.
const maxLinks = 40

// resolveName returns the absolute name of a regular or missing file, without links. A rename must
// not replace a link or a device.
func resolveName(name string) (string, error) {
	name, err := filepath.Abs(name)
	if err != nil {
		return "", err
	}
	for range maxLinks {
		dir, err := filepath.EvalSymlinks(filepath.Dir(name))
		if err != nil {
			return "", err
		}
		name = filepath.Join(dir, filepath.Base(name))
		info, err := os.Lstat(name)
		switch {
		case errors.Is(err, fs.ErrNotExist), err == nil && info.Mode().IsRegular():
			return name, nil
		case err != nil:
			return "", err
		}
		if name, err = os.Readlink(name); err != nil {
			name = filepath.Join(dir, info.Name())
			break
		}
		if !filepath.IsAbs(name) {
			name = filepath.Join(dir, name)
		}
	}
	return "", &fs.PathError{Op: "open", Path: name, Err: errors.New("not a regular file")}
}

// Name returns the absolute name of the file.
func (c *Copy) Name() string { return c.name }

// Read returns the content, or an error that says why the copy must not be used. cluster is the id of
// the cluster that answers, or "".
func (c *Copy) Read(cluster string) (Content, error) {
	c.cluster = cluster
	f, err := os.Open(c.name)
	if err != nil {
		return Content{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return Content{}, err
	}
	if othersCanWrite(info) {
		return Content{}, fmt.Errorf("other users can write %s", c.name)
	}

	text, err := io.ReadAll(f)
	if err != nil {
		return Content{}, err
	}
	content, err := decodeCopy(text, c.source, cluster)
	if err != nil {
		return Content{}, fmt.Errorf("%s %w", c.name, err)
	}
	return content, nil
}

// decodeCopy parses a copy, and checks that it belongs to source. The error's text is worded to follow
// the file's name.
func decodeCopy(text []byte, source Source, cluster string) (Content, error) {
	var all struct {
		header
		Files []jsonFile
	}
	switch err := json.Unmarshal(text, &all); {
	case all.Version > version:
		return Content{}, fmt.Errorf("has version %d, which only a later release can read", all.Version)
	case err != nil:
		return Content{}, fmt.Errorf("is damaged: %w", err)
	case all.Version != version || all.Time.IsZero() || all.Rev < 0 || all.Files == nil:
		return Content{}, errors.New("is not a saved copy")
	}
	if err := all.checkSame(source, cluster); err != nil {
		return Content{}, err
	}

	files, seen := make([]File, len(all.Files)), make(map[string]bool, len(all.Files))
	for i, f := range all.Files {
		if !strings.HasPrefix(f.Path, "/") || seen[f.Path] || f.Rev <= 0 || (f.Value == nil) == (f.Base64 == nil) {
			return Content{}, fmt.Errorf("is damaged at the file %.200q", f.Path)
		}
		files[i], seen[f.Path] = File{f.Path, f.Rev, f.Base64}, true
		if f.Value != nil {
			files[i].Value = []byte(*f.Value)
		}
	}
	return Content{all.Rev, all.Time, slices.Values(files), all.Cluster}, nil
}

// copyStart matches the beginning of every copy, without white space.
var copyStart = lazy.Regexp(`^\{"version":\d+,"time":"`)

// checkReplaceable returns an error if writing content would destroy data that the cluster cannot supply
// again: the existing file is not a saved copy, or it has another cluster's files while content is
// empty. A truncated or damaged copy can be replaced.
func (c *Copy) checkReplaceable(content Content) error {
	f, err := os.Open(c.name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	r := bufio.NewReader(f)
	start, _ := r.Peek(512) // the file may be shorter
	start = bytes.Join(bytes.Fields(start), nil)
	if !copyStart().Match(start) && !bytes.HasPrefix(fmt.Appendf(nil, `{"version":%d,"time":"`, version), start) {
		return errors.New("that file is not a saved copy: name another one, or delete it")
	}

	for range content.Files {
		return nil
	}
	var old struct {
		Cluster string
		Files   []struct{}
	}
	err = json.NewDecoder(r).Decode(&old)
	if err == nil && len(old.Files) > 0 && areDifferent(old.Cluster, content.Cluster) {
		return errors.New("it has the files of another cluster, and this cluster has none: delete it if that is right")
	}
	return nil
}

// Write replaces the file, if checkReplaceable allows that. After an error, the old one is unchanged.
func (c *Copy) Write(content Content) error {
	err := c.checkReplaceable(content)
	if err != nil {
		return err
	}
	head, err := c.encodeHead(content.Cluster, content.Rev, content.Time)
	if err != nil {
		return err
	}
	f, err := os.CreateTemp(filepath.Dir(c.name), c.temporaryPrefix()+"*") // with mode 0600
	if err != nil {
		return err
	}

	err = errors.Join(writeFiles(f, head, content.Files), f.Sync(), f.Close())
	if err == nil {
		err = os.Rename(f.Name(), c.name)
	}
	if err != nil {
		os.Remove(f.Name())
		return err
	}
	c.head, c.rev, c.cluster = head, content.Rev, content.Cluster
	c.syncFolder()
	return nil
}

// encodeHead returns the beginning of a copy, up to its first file. Its length does not depend on
// the time, which is rounded down to seconds.
func (c *Copy) encodeHead(cluster string, rev int64, at time.Time) ([]byte, error) {
	text, err := json.Marshal(header{version, at.UTC().Truncate(time.Second), c.source, cluster, rev})
	return append(bytes.TrimSuffix(text, []byte("}")), `,"files":[`+"\n"...), err
}

// writeFiles writes a copy with one file on each line.
func writeFiles(to io.Writer, head []byte, files iter.Seq[File]) error {
	w := bufio.NewWriterSize(to, 64<<10) // write errors are reported by Flush
	w.Write(head)
	enc, separator := json.NewEncoder(w), ""
	enc.SetEscapeHTML(false)
	for f := range files {
		one := jsonFile{Path: f.Path, Rev: f.Rev, Base64: f.Value}
		if utf8.Valid(f.Value) {
			one.Value, one.Base64 = new(string(f.Value)), nil
		}
		w.WriteString(separator)
		if err := enc.Encode(one); err != nil {
			return err
		}
		separator = ","
	}
	w.WriteString("]}\n")
	return w.Flush()
}

// Renew sets the time of the content that Write has written last. It returns false if the file no
// longer has that content, or cannot be written. Then the caller has to use Write.
//
// It does not sync: after a power cut the copy can seem older than it is, but never newer.
func (c *Copy) Renew(at time.Time) bool {
	head, err := c.encodeHead(c.cluster, c.rev, at)
	if err != nil || len(head) != len(c.head) {
		return false
	}
	f, err := os.OpenFile(c.name, os.O_RDWR, 0)
	if err != nil {
		return false
	}
	defer f.Close()

	found := make([]byte, len(head))
	if _, err := f.ReadAt(found, 0); err != nil || !bytes.Equal(found, c.head) {
		return false
	}
	if _, err := f.WriteAt(head, 0); err != nil {
		return false
	}
	c.head = head
	return true
}

// IsOfOther reports whether the copy is known to come from a cluster other than the given one.
func (c *Copy) IsOfOther(cluster string) bool {
	var found header
	text, err := os.ReadFile(c.name)
	return err == nil && json.Unmarshal(text, &found) == nil && areDifferent(found.Cluster, cluster)
}

// areDifferent reports whether two clusters are known to differ. Copies of release 1.1.0 name no
// cluster, nor do all answers of its nodes.
func areDifferent(a, b string) bool { return a != "" && b != "" && a != b }

// Remove deletes the copy and its temporary files. If the directory is not writable, it empties the file
// instead. A file that is not a copy of this source stays: a mistyped user name must not destroy a good
// copy.
func (c *Copy) Remove() error {
	c.head = nil
	c.removeTemporary(0)
	var found header
	if text, err := os.ReadFile(c.name); err == nil &&
		(json.Unmarshal(text, &found) != nil || found.checkSame(c.source, c.cluster) != nil) {
		return nil
	}

	err := os.Remove(c.name)
	if errors.Is(err, fs.ErrNotExist) || err != nil && os.Truncate(c.name, 0) == nil {
		return nil
	}
	c.syncFolder()
	return err
}

// abandonedAfter is the age at which a temporary file is no longer that of a running process.
const abandonedAfter = 10 * time.Minute

func (c *Copy) temporaryPrefix() string { return "." + filepath.Base(c.name) + ".doozer-" }

// removeTemporary deletes the temporary files that are at least as old as age. It ignores errors, since
// leftover files do not harm the copy.
func (c *Copy) removeTemporary(age time.Duration) {
	dir := filepath.Dir(c.name)
	entries, _ := os.ReadDir(dir)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), c.temporaryPrefix()) {
			continue
		}
		if info, err := entry.Info(); err == nil && (age == 0 || time.Since(info.ModTime()) >= age) {
			os.Remove(filepath.Join(dir, entry.Name()))
		}
	}
}

// syncFolder makes a rename or a deletion durable. Not all systems can sync a directory.
func (c *Copy) syncFolder() {
	if dir, err := os.Open(filepath.Dir(c.name)); err == nil {
		dir.Sync()
		dir.Close()
	}
}
