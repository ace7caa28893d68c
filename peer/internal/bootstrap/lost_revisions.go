package bootstrap

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

// maxLost limits the lines of ctl.Lost.
const maxLost = 64

// addLost returns the content of ctl.Lost with a further line. Clients may remember revisions
// between from and to, and the recovered cluster lacks their changes. If the line before begins
// there too, the cluster that wrote it never served clients.
func addLost(v store.View, from, to int64) []byte {
	text, _ := v.Get(ctl.Lost)
	lines := slices.DeleteFunc(strings.Split(string(text), "\n"), func(line string) bool {
		return strings.TrimSpace(line) == "" || strings.HasPrefix(line, fmt.Sprint(from, " "))
	})
	lines = append(lines, fmt.Sprint(from, " ", to))
	return []byte(strings.Join(lines[max(0, len(lines)-maxLost):], "\n"))
}
