// Package clientfile reads and writes the file that has all a client needs: the addresses of a
// cluster, its CA, and a secret. doc/security.md#client-files describes the format, which the
// clients for Python and TypeScript read, too.
//
// PEM parsers skip the text around their blocks, so the file itself serves as the file of the CA.
package clientfile

import (
	"errors"
	"fmt"
	"net/url"
	"path/filepath"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/hostport"
	"github.com/ha/doozer/internal/text/secretenv"
	"github.com/ha/doozer/internal/text/textfile"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/secure"
)

// File is the content of a client file.
type File struct {
	Path      string   // the absolute path; "" if the file was not read from disk
	Nodes     []string // host:port, for Doozer's protocol
	URLs      []string // the URLs of the HTTP API; may be empty
	Secret    string
	OldSecret string   // the previous secret, during a rotation
	CAs       []string // the CA certificates as PEM; empty if the cluster has no TLS

	text string // the text from which the file was parsed
}

// Read reads a client file. It refuses one that all users of the machine can read.
func Read(path string) (*File, error) { return readAfter(nil, path) }

// readAfter is Read, but returns last, which may be nil, if the file still has its text. A client reads
// its file for each step of a connection, and parses it only after a change.
func readAfter(last *File, path string) (*File, error) {
	text, err := textfile.Read(path)
	if err != nil {
		return nil, fmt.Errorf("the client file: %w", err)
	}
	f := last
	if last == nil || text != last.text {
		f, err = Parse(path, text)
	}
	if err == nil {
		err = secretenv.CheckPrivate(path)
	}
	if err == nil && f != last {
		f.Path, err = filepath.Abs(path)
	}
	if err != nil {
		return nil, fmt.Errorf("the client file %w", err)
	}
	return f, nil
}

// Parse reads the text of a client file. It ignores unknown names, which later releases may add.
func Parse(path, text string) (*File, error) {
	fields, err := textfile.Fields(path, text)
	if err != nil {
		return nil, fmt.Errorf("%w%s", err, howToGet)
	}
	values := make(map[string]string)
	for _, field := range fields {
		_, repeated := values[field.Name]
		if repeated {
			return nil, fmt.Errorf("%s:%d: an earlier line has the same name", path, field.Line)
		}
		values[field.Name] = field.Value
	}

	f := &File{URLs: textfile.List(values["urls"]), Secret: values["secret"], OldSecret: values["old-secret"]}
	f.text = text
	for _, node := range textfile.List(values["nodes"]) {
		if textfile.IsComment(node) {
			break // the words of a trailing comment must not become hosts that get the secret
		}
		f.Nodes = append(f.Nodes, hostport.WithPort(node, proto.DefaultPort))
	}
	f.CAs, _, err = secure.SplitPEM(path, withoutComments(text))
	switch {
	case err != nil:
		return nil, err
	case f.Secret == "":
		err = errors.New(`it has no line "secret"` + howToGet)
	case len(f.CAs) == 0 && values["tls"] != "false": // a truncated file must not turn TLS off
		err = errors.New(`it has neither the certificate of a CA nor the line "tls = false": is it complete?`)
	default:
		err = f.CheckAddresses()
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return f, nil
}

// withoutComments returns the lines of a text that are not comments. A CA in comments is not trusted.
func withoutComments(text string) string {
	return strings.Join(slices.DeleteFunc(textfile.Lines(text), textfile.IsComment), "\n")
}

const howToGet = ` ("doozer user add -save" writes a client file)`

// CheckAddresses returns an error if an address is invalid, or would bypass the CA.
func (f *File) CheckAddresses() error {
	if len(f.Nodes) == 0 {
		return errors.New(`it has no line "nodes"`)
	}
	for _, node := range f.Nodes {
		_, err := hostport.HostOf(node)
		if err != nil {
			return fmt.Errorf("nodes: %w", err)
		}
	}
	for _, text := range f.URLs {
		u, err := url.Parse(text)
		if err != nil || u.Host == "" || u.Scheme != "https" && (u.Scheme != "http" || len(f.CAs) > 0) {
			return errors.New("urls: each has to begin with https://, or without a CA with http://")
		}
	}
	return nil
}

// Text returns the text that Parse reads.
func (f *File) Text() string {
	var b strings.Builder
	b.WriteString("# A client file of Doozer. Keep it private. See: doozer help doc/security.md#client-files\n")
	for _, field := range [][2]string{
		{"nodes", strings.Join(f.Nodes, ", ")}, {"urls", strings.Join(f.URLs, ", ")},
		{"secret", f.Secret}, {"old-secret", f.OldSecret},
	} {
		name, value := field[0], field[1]
		if value != textfile.Value(value) {
			value = `"` + value + `"`
		}
		if value != "" {
			fmt.Fprintf(&b, "%s = %s\n", name, value)
		}
	}
	if len(f.CAs) == 0 {
		b.WriteString("tls = false\n")
	}
	return b.String() + strings.Join(f.CAs, "")
}

// Addr returns the address of the cluster, as a client dials it.
func (f *File) Addr() string { return strings.Join(f.Nodes, ",") }

// TLS returns the TLS files for a connection to the cluster: the program's own files, with the client
// file as the CA. A client file without CAs leaves own unchanged, so it never turns off TLS that a
// program has asked for.
func (f *File) TLS(own secure.Files) secure.Files {
	if len(f.CAs) > 0 {
		own.CA = f.Path
	}
	return own
}

// listsAll reports whether an address names only nodes of this file.
func (f *File) listsAll(addr string) bool {
	for node := range strings.SplitSeq(addr, ",") {
		if !slices.Contains(f.Nodes, hostport.WithPort(strings.TrimSpace(node), proto.DefaultPort)) {
			return false
		}
	}
	return true
}

// listsAny reports whether a list of addresses and URLs names a node of this file.
func (f *File) listsAny(list string) bool {
	return slices.ContainsFunc(textfile.List(list), func(addr string) bool {
		return f.listsAll(addr) || slices.ContainsFunc(f.URLs, func(own string) bool {
			return strings.TrimSuffix(own, "/") == strings.TrimSuffix(addr, "/")
		})
	})
}
