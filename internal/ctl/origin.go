package ctl

import (
	"fmt"
	"strconv"
	"strings"
)

// Source is the state of an earlier cluster with which a recovery or a restore began. It is the
// content of the files Origin, Restored and AllLocks.
type Source struct {
	Cluster string // the id of the earlier cluster; "" if there is none
	Rev     int64  // the last revision of the earlier cluster that was kept
}

// ParseOrigin reads the content of Origin, Restored or AllLocks.
func ParseOrigin(text []byte) Source {
	cluster, number, _ := strings.Cut(string(text), " ")
	rev, _ := strconv.ParseInt(number, 10, 64) // 0 if the number is invalid
	return Source{Cluster: cluster, Rev: rev}
}

// FormatOrigin is the inverse of ParseOrigin.
func FormatOrigin(s Source) []byte { return fmt.Appendf(nil, "%s %d", s.Cluster, s.Rev) }
