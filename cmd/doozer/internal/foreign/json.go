package foreign

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/cmd/doozer/internal/validate"
	"github.com/ha/doozer/cmd/internal/jsonlines"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/text/lazy"
	"github.com/ha/doozer/internal/text/quantity"
	"github.com/ha/doozer/internal/text/strictjson"
	"github.com/ha/doozer/internal/text/textfile"
)

// readDump reads a JSON array, a long or indented answer of etcd, a dump of ZooKeeper, or else one JSON object a
// line. The text is in UTF-8.
func (c *Contents) readDump(in io.Reader, name string) error {
	text := bufio.NewReaderSize(in, maxLog)
	begin, _ := text.Peek(maxLog)
	c.HasText = c.HasText || len(begin) == maxLog || len(bytes.TrimSpace(begin)) > 0
	if bytes.Contains(begin, []byte(`[1,0,{"progname":"SnapshotFormatter`)) {
		return fmt.Errorf("%s: %w", name, errDumpWithoutValues)
	}
	if bytes.HasPrefix(bytes.TrimSpace(begin), []byte("[")) {
		return c.readArray(text, name)
	}
	if etcdAnswerLine().Match(begin) && len(begin) == maxLog || indentedEtcdAnswer().Match(begin) {
		return c.readEtcdAnswer(text, name)
	}

	lines := bufio.NewScanner(text)
	lines.Split(textfile.SplitLines())
	lines.Buffer(nil, validate.MaxLine)
	if isZooKeeperDump(begin) {
		return c.readZooKeeperDump(lines, name)
	}

	n := 0
	var wrong validate.Problems
	for lines.Scan() {
		n++
		if strings.TrimSpace(lines.Text()) == "" {
			continue
		}
		where := fmt.Sprintf("%s, line %d", name, n)
		err := c.addLine(lines.Bytes(), where)
		c.HasNoEnd = c.HasNoEnd || !etcdAnswerLine().Match(lines.Bytes())
		wrong.AddAt(where, err)
		if errors.Is(err, errSplit) || errors.Is(err, errSettings) {
			return wrong.Err()
		}
	}

	switch err := lines.Err(); err {
	case nil:
	case bufio.ErrTooLong:
		wrong.Add(fmt.Errorf("%s, line %d: %w", name, n+1, client.ErrValueTooLarge))
	default:
		return err
	}
	return wrong.Err()
}

// addLine parses one JSON object, and adds the file that it describes. The output of etcdctl is one
// object with many files.
func (c *Contents) addLine(line []byte, where string) error {
	var o importedObject
	fields := o.jsonFields()
	if err := strictjson.ReadKnown(line, fields, func(key string) bool {
		return !differsOnlyInCase(key, fields)
	}); err != nil {
		return explainLine(string(line), err)
	}
	if o.apiValue != nil {
		if o.key == "" {
			return validate.Error(`"Value" is not a known field`)
		}
		o.Value = o.apiValue
	}

	switch {
	case o.Path != "":
	case o.exclusion.Glob != "":
		o.exclusion.From = where
		c.Exclusions = append(c.Exclusions, o.exclusion)
		return nil
	case o.key == "" || o.kvs != nil:
		return c.addEtcdAnswer(line, &o)
	default:
		if err := o.convert(); err != nil {
			return err
		}
		if o.etcdRev == nil {
			return c.addConsulKey(&o, where)
		}
	}

	if err := o.Check(); err != nil {
		return validate.Error(err.Error())
	}
	if o.Path[0] != '/' {
		return validate.Path(o.Path, false)
	}
	path, isInside := c.rename(o.Path)
	if !isInside {
		return nil
	}
	if o.etcdRev != nil {
		return c.addKey(&File{Path: path, Value: o.Bytes(), From: where, Session: o.Session})
	}
	if err := c.names.check(path); err != nil {
		return err
	}

	lifetime := jsonlines.LifetimeOf(o.Event)
	if o.ttl != nil {
		var err error
		lifetime, err = quantity.ParseSeconds(*o.ttl)
		if err = cmp.Or(err, ctl.CheckLifetime(lifetime)); err != nil {
			return validate.Error(`"ttl": ` + err.Error())
		}
	}
	c.addFile(&File{Path: path, Value: o.Bytes(), From: where, Session: o.Session, Lifetime: lifetime})
	return nil
}

// noteEmptyEtcdAnswer notes an answer of etcd without the field "kvs", as it is for a range without keys.
func (c *Contents) noteEmptyEtcdAnswer() {
	c.HasEmptyPart = true
	c.Caveat = `an answer of etcd has no keys: "etcdctl get --prefix '' -w json" prints all`
}

// addEtcdAnswer adds the keys in an answer of etcd. Any other object without a path is an error.
func (c *Contents) addEtcdAnswer(line []byte, o *importedObject) error {
	var etcd struct{ Header, More json.RawMessage }
	_ = json.Unmarshal(line, &etcd) // addLine has already parsed the line as an object
	c.LeftOut.BeyondLimit = c.LeftOut.BeyondLimit || o.key == "" && string(etcd.More) == "true"

	switch {
	case o.kvs != nil:
		return c.readArray(bytes.NewReader(o.kvs), `"kvs"`)
	case etcd.Header != nil:
		c.noteEmptyEtcdAnswer()
		return nil
	}
	return validate.Error(`there is no "path"`)
}

// importedObject is an object of an import: one that a program of Doozer has printed, or an entry
// of Consul or etcd.
type importedObject struct {
	Path, Event, Session string
	jsonlines.Body
	ttl       *string
	exclusion Exclusion

	key      string  // the key of a Consul or etcd entry, whose value is in base64
	apiValue *string // the field "Value", as Consul's HTTP API spells it
	// etcdRev is set only in an etcd entry, whose key is also in base64. kvs is the array of entries in
	// an etcd response.
	etcdRev, kvs json.RawMessage
	etcdLease    json.RawMessage

	consulFlags json.RawMessage
}

// jsonFields maps the known JSON keys to their destinations. Later releases may print other keys.
func (o *importedObject) jsonFields() map[string]any {
	return map[string]any{
		"path":            &o.Path,
		"event":           &o.Event,
		"value":           &o.Value,
		"base64":          &o.Base64,
		"session":         &o.Session,
		"ttl":             &o.ttl,
		"exclude":         &o.exclusion.Glob,
		"exported":        &o.exclusion.Exported,
		"Key":             &o.key,
		"Value":           &o.apiValue,
		"Session":         &o.Session,
		"key":             &o.key,
		"create_revision": &o.etcdRev,
		"lease":           &o.etcdLease,
		"kvs":             &o.kvs,
		"flags":           &o.consulFlags,
		"Flags":           &o.consulFlags,
	}
}

// differsOnlyInCase reports whether an unknown key is a known one in another letter case, as "TTL" is.
func differsOnlyInCase(key string, known map[string]any) bool {
	for name := range known {
		if strings.EqualFold(key, name) {
			return true
		}
	}
	return false
}

// convert turns an entry of Consul or etcd into one of Doozer.
func (o *importedObject) convert() (err error) {
	var value []byte
	key := []byte(o.key)
	if o.etcdRev != nil {
		key, err = base64.StdEncoding.DecodeString(o.key)
	}
	if err == nil && o.Value != nil {
		value, err = base64.StdEncoding.DecodeString(*o.Value)
	}

	if err != nil {
		return validate.Error(`an object with a "key" has to be one of Consul or etcd, with the value in base64: ` +
			err.Error())
	}

	o.Path, o.Value, o.Base64 = "/"+strings.TrimPrefix(string(key), "/"), nil, append([]byte{}, value...)
	if lease := string(o.etcdLease); lease != "" && lease != "0" {
		o.Session = "etcd-lease-" + lease // no such session exists in Doozer, so import skips the key
	}
	return nil
}

// errSplit is the error of a line that does not hold a whole JSON object. The lines after it belong
// to the same object.
const errSplit = validate.Error(`the object does not end in this line: write one object a line, as "jq -c ." does`)

// errSettings is the error of a file with settings, as in .env, YAML or TOML.
const errSettings = validate.Error(`this looks like a file of settings, and import reads JSON, as in ` +
	`{"path":"/a","value":"1"}: to store the whole file as one value, use "doozer put <path> - <file"`)

var settingLine = lazy.Regexp(`^(---|(export +)?[\w.-]+ *(=|:( |$)))`)

// explainLine converts a parse error into a validate.Error, with specific advice if the line has a
// recognizable other format.
func explainLine(line string, err error) validate.Error {
	line = strings.TrimSpace(line)
	object, comma := strings.CutSuffix(line, ",")
	switch {
	case strings.HasPrefix(line, "["):
		return "this is a JSON array: write one object a line, as \"jq -c '.[]'\" does"
	case strings.HasPrefix(line, "#"), strings.HasPrefix(line, "//"), strings.HasPrefix(line, "/*"):
		return "this is a comment: write one object a line, and nothing else"
	case settingLine().MatchString(line):
		return errSettings
	case comma && json.Valid([]byte(object)):
		return "there is a comma after the object: write one object a line, and nothing else"
	case strings.HasPrefix(line, "{") && err.Error() == "unexpected end of JSON input":
		return errSplit
	}
	return validate.Error(err.Error())
}

// The flags of the keys that Consul's own locks and semaphores consist of.
const (
	consulLockFlags      = 3304740253564472344
	consulSemaphoreFlags = 16210313421097356768
)

// isConsulLock reports whether flags are those of a lock or a semaphore. It compares them as float64, because
// tools such as jq and Node.js round each number of a file that they edit to that type.
func isConsulLock(flags string) bool {
	n, err := strconv.ParseFloat(flags, 64)
	return err == nil && (n == consulLockFlags || n == consulSemaphoreFlags)
}

// addConsulKey adds a converted key of Consul. A key that ends in a slash is a directory.
func (c *Contents) addConsulKey(o *importedObject, where string) error {
	path, isDir := strings.CutSuffix(o.Path, "/")
	path, isInside := c.rename(path)
	if !isInside {
		return nil
	}

	flags := string(o.consulFlags)
	if o.Session != "" || isConsulLock(flags) {
		c.LeftOut.OfSessions++
		return nil
	}
	if flags != "" && flags != "0" {
		c.LeftOut.Flags++
	}
	return c.addKey(&File{Path: path, Value: o.Bytes(), From: where, IsDir: isDir})
}

// addKey adds a key of Consul or etcd, and validates its name if it will be written. An empty key may
// turn out to be a directory, so placeEmptyKeys validates it later.
func (c *Contents) addKey(f *File) error {
	switch {
	case f.Session != "": // a key with an etcd lease is skipped later, so its name does not matter
	case len(f.Value) == 0:
		c.emptyKeys = append(c.emptyKeys, f)
	default:
		if err := c.names.check(f.Path); err != nil {
			return err
		}
	}
	c.addFile(f)
	return nil
}

// placeEmptyKeys marks the empty keys that have others below them as directories, and checks the
// names of the rest.
func (c *Contents) placeEmptyKeys() error {
	parents := make(map[string]bool)
	for _, f := range c.Files {
		if f.IsDir {
			parents[f.Path] = true
		}
		for i := strings.LastIndexByte(f.Path, '/'); i >= 0; i = strings.LastIndexByte(f.Path[:i], '/') {
			parents[f.Path[:i]] = true
		}
	}
	var wrong validate.Problems
	for _, f := range c.emptyKeys {
		if f.IsDir = parents[f.Path]; !f.IsDir {
			wrong.AddAt(f.From, c.names.check(f.Path))
		}
	}
	c.emptyKeys = nil
	return wrong.Err()
}
