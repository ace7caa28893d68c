package watchers

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/ha/doozer/proto"
)

// Summary is a Fleet as `doozer watchers -o json` and the HTTP route show it.
type Summary struct {
	Rev      int64   `json:"rev"` // the revision to which the states refer
	Outcome  Outcome `json:"outcome"`
	Programs int     `json:"programs"` // a program with several watches counts once, if it has sent its name
	Counts   Counts  `json:"counts"`

	Rows     []Row               `json:"rows"`                // the worst states first
	MoreRows int                 `json:"more_rows,omitempty"` // the number of rows beyond the limit
	Missing  []proto.MissingNode `json:"missing,omitempty"`   // the nodes that have not answered
}

// Counts has the number of watches in each state.
type Counts struct {
	Current  int `json:"current"`
	Behind   int `json:"behind"`
	Rejected int `json:"rejected"`
	Gone     int `json:"gone"`
	Plain    int `json:"plain"`
}

// Mirrors returns the number of watches that have a state.
func (c Counts) Mirrors() int { return c.Current + c.Behind + c.Rejected + c.Gone }

// Row stands for the watches that differ only in their hosts, processes, revisions and times. Program, Hosts and
// Message are text from the clients.
type Row struct {
	Count     int      `json:"count"`
	Program   string   `json:"program"`       // empty if the client has sent no name
	PID       int      `json:"pid,omitempty"` // only if Count is 1
	Hosts     []string `json:"hosts"`         // the first host names or addresses, in order
	HostCount int      `json:"host_count"`
	User      string   `json:"user"`
	Glob      string   `json:"glob"`
	Port      string   `json:"port"` // "tcp", "http" or "etcd"

	State   string `json:"state,omitempty"`    // "current", "behind", "rejected" or "gone"; empty for plain watches
	Rev     int64  `json:"rev,omitempty"`      // the lowest revision that one of the mirrors is known to run
	Message string `json:"message,omitempty"`  // why the mirrors reject the files
	SinceMS int64  `json:"since_ms,omitempty"` // the longest time for which one of them has been in this state
}

// hostsPerRow is the most hosts that a row names.
const hostsPerRow = 5

// states has the states in the order of the rows, with their names.
var (
	states = []proto.Watcher_State{
		proto.Watcher_REJECTED, proto.Watcher_BEHIND, proto.Watcher_GONE, proto.Watcher_PLAIN, proto.Watcher_CURRENT,
	}
	stateNames = []string{"rejected", "behind", "gone", "", "current"}
)

// Summary sums up the fleet in at most limit rows; 0 is no limit. With each, every watch has its own row.
func (f *Fleet) Summary(each bool, limit int) *Summary {
	s := &Summary{Rev: f.Rev, Outcome: f.Outcome, Programs: countPrograms(f.Watchers), Counts: f.Counts()}
	s.Rows = sumUp(f.Watchers, each)
	if limit > 0 && len(s.Rows) > limit {
		s.Rows, s.MoreRows = s.Rows[:limit], len(s.Rows)-limit
	}
	for _, node := range f.Silent {
		s.Missing = append(s.Missing, proto.MissingNode{Addr: node.Addr, Error: node.Error})
	}
	return s
}

// Counts returns the number of watches in each state.
func (f *Fleet) Counts() (c Counts) {
	for _, w := range f.Watchers {
		switch w.State {
		case proto.Watcher_CURRENT:
			c.Current++
		case proto.Watcher_BEHIND:
			c.Behind++
		case proto.Watcher_REJECTED:
			c.Rejected++
		case proto.Watcher_GONE:
			c.Gone++
		default:
			c.Plain++
		}
	}
	return c
}

// sumUp returns the sorted rows for a list.
func sumUp(list []*proto.Watcher, each bool) []Row {
	type key struct {
		program, user, glob, port, message string
		state                              proto.Watcher_State
	}
	rows, index := []Row{}, map[key]int{}
	for _, w := range list {
		program, pid, host := SplitProgram(w.Program)
		k := key{program, w.User, w.Glob, w.Port, w.Message, w.State}
		i, isKnown := index[k]
		if !isKnown || each {
			i, index[k] = len(rows), len(rows)
			rows = append(rows, Row{
				Program: program, PID: pid, User: w.User, Glob: w.Glob, Port: w.Port, Message: w.Message,
				State: stateName(w.State),
			})
		}
		rows[i].add(w, cmp.Or(host, w.Addr))
	}

	for i := range rows {
		r := &rows[i]
		slices.Sort(r.Hosts)
		r.Hosts = slices.Compact(r.Hosts)
		r.HostCount, r.Hosts = len(r.Hosts), r.Hosts[:min(len(r.Hosts), hostsPerRow)]
	}
	slices.SortFunc(rows, compareRows)
	return rows
}

func stateName(state proto.Watcher_State) string {
	if i := slices.Index(states, state); i >= 0 {
		return stateNames[i]
	}
	return ""
}

// add counts a watch on a host.
func (r *Row) add(w *proto.Watcher, host string) {
	if r.Count++; r.Count > 1 {
		r.PID = 0
	}
	r.Hosts = append(r.Hosts, host)
	r.SinceMS = max(r.SinceMS, w.SinceMs)
	if w.Rev > 0 && (r.Rev == 0 || w.Rev < r.Rev) {
		r.Rev = w.Rev
	}
}

func compareRows(a, b Row) int {
	return cmp.Or(
		cmp.Compare(slices.Index(stateNames, a.State), slices.Index(stateNames, b.State)),
		cmp.Compare(b.Count, a.Count),
		strings.Compare(a.Program, b.Program), strings.Compare(a.Glob, b.Glob), slices.Compare(a.Hosts, b.Hosts),
		cmp.Compare(a.PID, b.PID), strings.Compare(a.User, b.User), strings.Compare(a.Port, b.Port),
		strings.Compare(a.Message, b.Message),
	)
}

// SplitProgram splits a name such as "shop[311]@web7". A name of another form is all program.
func SplitProgram(name string) (program string, pid int, host string) {
	end := strings.LastIndex(name, "]@")
	start := strings.LastIndexByte(name[:max(end, 0)], '[')
	if start < 0 {
		return name, 0, ""
	}
	pid, err := strconv.Atoi(name[start+1 : end])
	if err != nil {
		return name, 0, ""
	}
	return name[:start], pid, name[end+len("]@"):]
}

// countPrograms returns the number of processes that have the watches. Each watch without a name counts as one.
func countPrograms(list []*proto.Watcher) (count int) {
	type process struct{ name, addr string }
	seen := map[process]bool{}
	for _, w := range list {
		if p := (process{w.Program, w.Addr}); w.Program == "" || !seen[p] {
			seen[p] = true
			count++
		}
	}
	return count
}
