package ctl

import (
	"fmt"
	"strconv"
	"strings"
)

// Source is the state of an earlier cluster with which a recovery or a restore began. It is the
// content of the files Origin, Restored and AllLocks.
type Source struct {
	Cluster string // the id of that cluster; "": there is none
	Rev     int64  // its last revision that was kept
}

// ParseOrigin reads the content of Origin, Restored or AllLocks.
func ParseOrigin(text []byte) Source {
	cluster, number, _ := strings.Cut(string(text), " ")
	rev, _ := strconv.ParseInt(number, 10, 64) // 0 if it is no number
	return Source{Cluster: cluster, Rev: rev}
}

// FormatOrigin is the inverse of ParseOrigin.
func FormatOrigin(s Source) []byte { return fmt.Appendf(nil, "%s %d", s.Cluster, s.Rev) }
