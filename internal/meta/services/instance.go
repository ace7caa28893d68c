// Package services reads the registered instances of services, and decides on their states. The manual
// of their files is doc/service-reference.md.
//
// An instance is listed while its file is at the registered path, where callers find it. It is unlisted
// while the file is in ctl.Unhealthy instead. A drain mark is a file in ctl.Drained that takes an
// instance out of rotation. A file's link, in ctl.Links, holds the file's session or TTL.
package services

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"math"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/store"
)

// DefaultDir is the directory of the services, unless a setting names another one.
const DefaultDir = "/services"

// Dir returns the directory of a service, without a final slash. service is that directory, or the name of
// one in DefaultDir, such as "web". Dir does not check the path.
func Dir(service string) string {
	dir := strings.TrimSuffix(service, "/")
	if dir != "" && !strings.Contains(dir, "/") {
		return DefaultDir + "/" + dir
	}
	return dir
}

// Instance is one registered program of a service.
type Instance struct {
	Addr netip.Addr // invalid if Name is set
	Name string     // a host name in lower case; "" if Addr is valid
	Port uint16     // 0 if the registered value has no port

	Priority, Weight uint16 // as in an SRV record
	Tags             []string
}

// defaultWeight is the weight of an instance whose value has none. Clients send little or nothing
// to weight 0.
const defaultWeight = 1

// ParseInstance reads the value of an instance's file: an address or a host name, both with or without a
// port, or a JSON object. A byte order mark, and blanks and quotes around the value, are ignored.
func ParseInstance(value []byte) (Instance, error) {
	in, err := parseValue(value)
	if err != nil {
		return Instance{}, err
	}
	return in, nil
}

// parseValue parses the value of an instance's file. Unlike ParseInstance, it returns the partial result
// along with an error, so a value without an address still has its tags.
func parseValue(value []byte) (Instance, error) {
	value, err := textfile.Decode(value)
	if err != nil {
		return Instance{}, err
	}

	in, host := Instance{Weight: defaultWeight}, ""
	if text := textfile.Value(string(value)); strings.HasPrefix(text, "{") {
		in, host, err = parseObject([]byte(text))
	} else {
		host, in.Port, err = splitPort(text)
	}
	if err == nil {
		err = in.setHost(host)
	}
	return in, err
}

// parseObject reads a JSON object. ParseMeta reads its other keys.
func parseObject(value []byte) (in Instance, host string, err error) {
	var raw struct{ Host, Port, Priority, Weight, Tags json.RawMessage }
	if err := json.Unmarshal(value, &raw); err != nil {
		return in, "", fmt.Errorf("its JSON: %w", err)
	}
	var address string
	err = cmp.Or(decodeField("host", raw.Host, &address, "a string"),
		decodeField("tags", raw.Tags, (*tags)(&in.Tags), "a list of strings, or a string"))
	if err != nil {
		return in, "", err
	}

	in.Weight = defaultWeight
	for _, field := range []struct {
		name string
		raw  json.RawMessage
		to   *uint16
	}{
		{"port", raw.Port, &in.Port},
		{"priority", raw.Priority, &in.Priority},
		{"weight", raw.Weight, &in.Weight},
	} {
		const want = "a whole number from 0 to 65535"
		text := json.Number(strconv.Itoa(int(*field.to))) // Quoted numbers are accepted, since many templates write them.
		if err := decodeField(field.name, field.raw, &text, want); err != nil {
			return in, "", err
		}
		n, err := text.Float64() // some languages write 80 as 80.0
		if err != nil || n < 0 || n > math.MaxUint16 || n != math.Trunc(n) {
			return in, "", fmt.Errorf("its JSON: %s is %.20q, and has to be %s", field.name, text, want)
		}
		*field.to = uint16(n)
	}

	if address == "" {
		return in, "", errors.New(`it has no host: its JSON needs the address in the key "host"`)
	}
	host, port, err := splitPort(address)
	switch {
	case err != nil || port == 0:
	case in.Port != 0 && in.Port != port:
		err = fmt.Errorf("its JSON: host has port %d, and port is %d", port, in.Port)
	default:
		in.Port = port
	}
	return in, host, err
}

// decodeField decodes the value of a key, if the object has that key. want names the type in an error.
func decodeField(name string, raw json.RawMessage, to any, want string) error {
	if raw != nil && json.Unmarshal(raw, to) != nil {
		return fmt.Errorf("its JSON: %s has to be %s", name, want)
	}
	return nil
}

// tags are a JSON array, or text with commas between them.
type tags []string

// UnmarshalJSON implements json.Unmarshaler.
func (t *tags) UnmarshalJSON(text []byte) error {
	var joined string
	if json.Unmarshal(text, &joined) != nil {
		return json.Unmarshal(text, (*[]string)(t))
	}
	*t = nil
	for tag := range strings.SplitSeq(joined, ",") {
		if tag = strings.TrimSpace(tag); tag != "" {
			*t = append(*t, tag)
		}
	}
	return nil
}

// splitPort splits host:port. The port is 0 if there is none.
func splitPort(text string) (host string, port uint16, err error) {
	if _, err := netip.ParseAddr(text); err == nil || !strings.Contains(text, ":") {
		return text, 0, nil
	}
	if inner := strings.Trim(text, "[]"); text == "["+inner+"]" {
		if addr, err := netip.ParseAddr(inner); err == nil && addr.Is6() {
			return inner, 0, nil
		}
	}

	host, digits, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, fmt.Errorf("%.80q is not host:port", text)
	}

	n, err := strconv.ParseUint(digits, 10, 16)
	if err != nil || n == 0 {
		return "", 0, fmt.Errorf("port %.20q is not a number from 1 to 65535", digits)
	}
	return host, uint16(n), nil
}

var errUnspecified = errors.New("stands for all addresses of a machine, and no client can connect to it")

// CheckConnectable returns ErrUnusable for a value below DefaultDir that is the address on which a server
// listens, such as 0.0.0.0:80, :80 or 10.0.0.1:0. It accepts any value that is no address, because callers may
// read that as it is.
func CheckConnectable(path string, value []byte) error {
	_, why := parseValue(value)
	if why == nil || !IsInDefaultDir(path) {
		return nil
	}
	host, digits, _ := net.SplitHostPort(textfile.Value(string(value)))
	port, notNumber := strconv.ParseUint(digits, 10, 64)
	_, notIP := netip.ParseAddr(host)
	isWildcard, isBadPort := host == "" || host == "*", port == 0 || port > math.MaxUint16
	if errors.Is(why, errUnspecified) || notNumber == nil && (isWildcard || notIP == nil && isBadPort) {
		return fmt.Errorf("%w: %v; register the address at which callers reach the server", ErrUnusable, why)
	}
	return nil
}

// setHost sets Addr or Name.
func (in *Instance) setHost(host string) error {
	addr, err := netip.ParseAddr(host)
	switch {
	case err != nil:
		in.Name = strings.ToLower(strings.TrimSuffix(host, "."))
		return checkHostName(in.Name)
	case addr.Unmap().IsUnspecified():
		return fmt.Errorf("%s %w", addr, errUnspecified)
	case addr.Zone() != "":
		return fmt.Errorf("%.80s is valid on one machine only", addr)
	}
	in.Addr = addr.Unmap()
	return nil
}

// checkHostName returns an error unless name can be the name of a host: labels of letters, digits,
// hyphens and underscores, with dots between them. The last one is not a number, because that would
// be a part of an address.
func checkHostName(name string) error {
	if name == "" {
		return errors.New("it has no host")
	}
	labels := strings.Split(name, ".")
	_, notNumber := strconv.ParseUint(labels[len(labels)-1], 10, 64)
	if notNumber == nil || len(name) > 253 || slices.ContainsFunc(labels, func(l string) bool { return !IsLabel(l) }) {
		return fmt.Errorf("%.80q is neither an address nor a host name", name)
	}
	return nil
}

// IsLabel reports whether text can be one label of a host name: up to 63 letters, digits, hyphens
// and underscores, with a letter or digit at both ends.
func IsLabel(text string) bool {
	for i := range len(text) {
		c := text[i] | 0x20 // letters in lower case
		inside := i > 0 && i < len(text)-1
		if !('a' <= c && c <= 'z' || '0' <= text[i] && text[i] <= '9' || inside && (text[i] == '-' || text[i] == '_')) {
			return false
		}
	}
	return text != "" && len(text) <= 63
}

// host returns the IP address without brackets, or the host name.
func (in Instance) host() string {
	if in.Addr.IsValid() {
		return in.Addr.String()
	}
	return in.Name
}

// String returns the instance as it stands in a URL: host:port, or a host if it has no port. An
// IPv6 address has brackets.
func (in Instance) String() string {
	host := in.host()
	if in.Addr.Is6() {
		host = "[" + host + "]"
	}
	if in.Port == 0 {
		return host
	}
	return host + ":" + strconv.Itoa(int(in.Port))
}

// Rank orders instances for consumers that cannot handle priorities themselves: by priority, and within
// one priority those of weight 0 last. Only the instances of the lowest rank should get requests. The
// others are standbys.
func (in Instance) Rank() int {
	if in.Weight == 0 {
		return 2*int(in.Priority) + 1
	}
	return 2 * int(in.Priority)
}

// File is the file of an instance. Err says why its value names no address.
type File struct {
	Service, ID string
	Rev         int64
	Instance    Instance
	Err         error
}

// View is a view of a tree: a store.View, or what a user sees of one.
type View interface {
	Walk(g store.Glob, fn func(path string, value []byte, rev int64) bool)
}

// Files returns the files of all instances below dir, in the order of their paths. dir must be one
// that Glob accepts.
func Files(v View, dir string) iter.Seq[File] { return filesMatching(v, dir, "*") }

// FilesOf returns the files of the instances of one service, in the order of their paths.
func FilesOf(v View, dir, service string) iter.Seq[File] {
	if strings.ContainsAny(service, "/*?") {
		return func(func(File) bool) {}
	}
	return filesMatching(v, dir, service)
}

// filesMatching returns the files of the services whose names match a pattern. If that is invalid,
// there are none.
func filesMatching(v View, dir, pattern string) iter.Seq[File] {
	glob, _ := store.CompileGlob(dir + "/" + pattern + "/*") // the zero Glob matches nothing
	return func(yield func(File) bool) {
		v.Walk(glob, func(path string, value []byte, rev int64) bool {
			service, id, _ := strings.Cut(path[len(dir)+1:], "/")
			in, err := ParseInstance(value)
			return yield(File{service, id, rev, in, err})
		})
	}
}

// Glob returns the glob of the instances' files. It returns an error if dir cannot be a directory
// of services.
func Glob(dir string) (store.Glob, error) {
	if err := store.CheckPath(dir); err != nil {
		return store.Glob{}, err
	}
	if dir == "/" {
		return store.Glob{}, errors.New("/ cannot be the directory of services: name a directory such as /services")
	}
	return store.CompileGlob(dir + "/*/*")
}
