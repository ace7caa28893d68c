package ctl

import (
	"bytes"
	"fmt"
	"strconv"
)

// Inheritance says which revisions of earlier clusters a restore has kept: those from Floor on,
// except the lost ones. It is the content of the file Inherited.
type Inheritance struct {
	Floor int64 // nothing is known about lower revisions
	Lost  LostRevs
}

// ParseInherited reads the content of Inherited: a line with the floor, and lines as in Lost. ok is
// false if it has no floor.
func ParseInherited(text []byte) (in Inheritance, ok bool) {
	first, rest, _ := bytes.Cut(text, []byte("\n"))
	floor, err := strconv.ParseInt(string(first), 10, 64)
	return Inheritance{Floor: floor, Lost: ParseLost(rest)}, err == nil
}

// FormatInherited is the inverse of ParseInherited.
func FormatInherited(in Inheritance) []byte {
	return fmt.Appendf(nil, "%d\n%s", in.Floor, FormatLost(in.Lost))
}
