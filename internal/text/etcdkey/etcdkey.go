// Package etcdkey maps the keys of etcd's clients to the names of files. The web UI decodes these
// names too, in web/static/filter.js.
package etcdkey

import (
	"strconv"
	"strings"
)

// Dir is the directory of the keys, unless a gateway has another -dir.
const Dir = "/etcd"

const hexDigits = "0123456789ABCDEF"

// MaxExpansion is how many bytes of a name a byte of a key needs at most.
const MaxExpansion = 4

// Encode returns the name of the file for a key of any bytes. It is "" for the empty key, which is no
// valid name, but can begin a range. The names have the same order as the keys, byte by byte, and plain
// text stays readable: "/registry/pods/web-1" becomes ".registry.pods.web-1". So a range of keys, as
// etcd's clients use it, is a range of names in one directory, and "/a" can exist next to "/a/b".
//
//	byte                                   in the name
//	letters and digits of ASCII, - : @ _   the same
//	/                                      . or, at the end of the key, .+
//	.                                      .%
//	00 to 2C                               , and two hexadecimal digits: a comma is ,2C
//	the other ones up to the backquote     the nearest lower plain byte, þ, and the last hex digit: = is :þD
//	7B to FF                               ø and two digits: { is ø7B
//
// The order follows from these characters: % and + sort before all characters that can begin the name of
// the next byte, and þ sorts after them.
func Encode(key string) string {
	var short [shortName]byte
	return string(appendEncoded(short[:0], key))
}

// shortName is the length up to which a name is built without an allocation.
const shortName = 256

// appendEncoded appends the name for a key to b.
func appendEncoded[Key string | []byte](b []byte, key Key) []byte {
	for i := range len(key) {
		c := key[i]
		switch {
		case isPlainByte(c):
			b = append(b, c)
		case c == '/' && i == len(key)-1:
			b = append(b, ".+"...)
		case c == '/':
			b = append(b, '.')
		case c == '.':
			b = append(b, ".%"...)
		case c < '-':
			b = append(b, ',', hexDigits[c>>4], hexDigits[c&15])
		case c > 'z':
			b = append(append(b, "ø"...), hexDigits[c>>4], hexDigits[c&15])
		default:
			b = append(append(append(b, plainBelow(c)), "þ"...), hexDigits[c&15])
		}
	}
	return b
}

// EncodePrefix returns the common prefix of the file names of all keys that begin with prefix. It
// differs from Encode, which encodes a slash differently at the end of a key.
func EncodePrefix(prefix string) string { return strings.TrimSuffix(Encode(prefix+"a"), "a") }

// AfterAllBytes sorts after each character in the name of a key.
const AfterAllBytes = "ÿ"

// isPlainByte reports whether Encode leaves a byte unchanged.
func isPlainByte(c byte) bool {
	return 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= ':' || c == '-' || c == '@' || c == '_'
}

// plainBelow returns the nearest byte below c that Encode leaves unchanged.
func plainBelow(c byte) byte {
	for !isPlainByte(c) {
		c--
	}
	return c
}

// Decode returns the key that a name stands for. ok is false if it stands for none.
func Decode(name string) (key string, ok bool) {
	var short [shortName]byte
	b, ok := AppendDecoded(short[:0], name)
	return string(b), ok
}

// AppendDecoded is like Decode, but appends the key to b. It appends at most len(name) bytes.
func AppendDecoded(b []byte, name string) (_ []byte, ok bool) {
	begin := len(b)
	if b, ok = appendPlain(b, name); ok {
		return b, true
	}
	b = b[:begin]
	for rest := name; rest != ""; {
		c, n := decodeByte(rest)
		b, rest = append(b, c), rest[n:]
	}
	var short [shortName]byte
	return b, string(appendEncoded(short[:0], b[begin:])) == name
}

// appendPlain decodes the usual name, which has only plain bytes, and dots for the slashes within the key. ok
// is false for any other name.
func appendPlain(b []byte, name string) (_ []byte, ok bool) {
	for i := range len(name) {
		c := name[i]
		if c == '.' && i < len(name)-1 {
			c = '/'
		} else if !isPlainByte(c) {
			return b, false
		}
		b = append(b, c)
	}
	return b, true
}

// IsPlace reports whether the file with a path and a session is a place in one of etcd's locks or
// elections. The key of a place ends with a slash and the id of its lease. The session of a lease
// ends with a colon and that id, in 16 digits.
func IsPlace(path, session string) bool {
	digits := session[strings.LastIndexByte(session, ':')+1:]
	id, err := strconv.ParseUint(digits, 16, 64)
	isLease := err == nil && len(digits) == 16 && digits != session
	return isLease && strings.HasSuffix(path, Encode("/"+strconv.FormatInt(int64(id), 16)))
}

// decodeByte returns the first byte of the key, and the length of its part of the name. If the name
// is invalid, so is the result.
func decodeByte(name string) (c byte, n int) {
	switch {
	case strings.HasPrefix(name, ".%"):
		return '.', 2
	case strings.HasPrefix(name, ".+"):
		return '/', 2
	case name[0] == '.':
		return '/', 1
	case name[0] == ',' && len(name) >= 3:
		return hexValue(name[1])<<4 | hexValue(name[2]), 3
	case strings.HasPrefix(name, "ø") && len(name) >= 4:
		return hexValue(name[2])<<4 | hexValue(name[3]), 4
	case len(name) >= 4 && name[1:3] == "þ":
		// The result is the lowest byte >= name[0] whose last hexadecimal digit is name[3].
		return name[0] + (hexValue(name[3])-name[0])&15, 4
	}
	return name[0], 1
}

// hexValue returns the value of a hexadecimal digit, or 0.
func hexValue(c byte) byte { return byte(max(0, strings.IndexByte(hexDigits, c))) }
