package proto

import "time"

// LogFilter selects changes: the value of a request LOG, as JSON. Zero fields select all, and all
// bounds are inclusive.
type LogFilter struct {
	User    string    `json:"user,omitempty"` // the author's name, its address, or name@address
	Since   time.Time `json:"since,omitzero"`
	Until   time.Time `json:"until,omitzero"`
	From    int64     `json:"from,omitempty"`    // the lowest revision
	To      int64     `json:"to,omitempty"`      // the highest revision
	Skip    int       `json:"skip,omitempty"`    // how many changes of revision To earlier pages have returned
	Clients bool      `json:"clients,omitempty"` // leave out the reports, renewals and links below /ctl

	// Detail, if positive, asks for LogEntry.Detail, with up to this many bytes of each value.
	Detail int `json:"detail,omitempty"`

	// Pauses asks for LogPage.Next, and for a page about once a second, even if that has no changes.
	Pauses bool `json:"pauses,omitempty"`

	// Gone asks for LogPage.Gone instead of changes. The node then ignores the other fields, and the
	// request's path must have no wildcards.
	Gone *GoneFilter `json:"gone,omitempty"`
}

// MaxLogDetail is the maximum number of bytes of a value in a LogDetail.
const MaxLogDetail = 64 << 10

// After returns the filter for the changes that follow a page.
func (f LogFilter) After(p *LogPage) LogFilter {
	if p.Next > 0 {
		f.To, f.Skip = p.Next-1, 0
		return f
	}
	for _, c := range p.Changes {
		if c.Rev != f.To {
			f.To, f.Skip = c.Rev, 0
		}
		f.Skip++
	}
	return f
}

// LogPage is the value of the response to LOG, as JSON. Fields may be added.
type LogPage struct {
	Changes []LogEntry `json:"changes,omitempty"` // the newest first
	More    bool       `json:"more,omitempty"`    // there may be older changes: see LogFilter.After
	Next    int64      `json:"next,omitempty"`    // if More is set, the rest is below this revision; 0: unknown
	Missing []string   `json:"missing,omitempty"` // for people: changes that the node could not search
	Lacks   int64      `json:"lacks,omitempty"`   // the highest revision of the gaps in Missing; 0: unknown

	// Reasons has the reasons of the revisions in Changes that have one.
	Reasons map[int64]string `json:"reasons,omitempty"`

	// First and Begins are the revision and the time (if known) of the node's oldest change, if the
	// search has reached it. If Next is set, Begins is the time that the search has reached.
	First  int64     `json:"first,omitempty"`
	Begins time.Time `json:"begins,omitzero"`

	// Gone answers LogFilter.Gone.
	Gone *GoneList `json:"gone,omitempty"`
}

// LogEntry is a change.
type LogEntry struct {
	Rev  int64     `json:"rev"`
	Time time.Time `json:"time,omitzero"`
	Op   string    `json:"op"` // set or del
	Path string    `json:"path"`
	Len  int       `json:"len"` // the length of the new value, in bytes
	By   string    `json:"by,omitempty"`

	Detail *LogDetail `json:"detail,omitempty"` // set if LogFilter.Detail asks
}

// LogDetail is the content of a change.
type LogDetail struct {
	Value  []byte `json:"value,omitempty"`  // the beginning of the new value
	Fields []byte `json:"fields,omitempty"` // the change's encoded time, author and other metadata
}
