package services

import (
	"cmp"
	"encoding/json"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/meta/origin"
	"github.com/ha/doozer/proto"
)

// This file has the format of a drain mark. Its value has only the reasons. Its TTL is that of the drain
// which lasts longest. The rest is in its note (write metadata), which has one or two lines.
//
// The first line is hostNotePrefix, the host, a space and the alias if the only drain is that of a host.
// Any other text stands for a drain by name. If there is no second line, the mark is one drain, with the
// mark's value, author, time and TTL.
//
// The second line is a drainList in JSON.
//
// A stored mark has no note if it was written at format 0, by a release up to 1.8.0, or by a plain write:
// see Drain.isVague.
const (
	hostNotePrefix = "drained-host:"
	byNameNote     = "drained-by-name"
	maxNote        = 900 // the most bytes of a note: see client.Txn.SetWithNote
)

// drainList is the second line of a mark's note.
type drainList struct {
	// Sum is the CRC-32 of the mark's value. In a stored mark, a repeated "drain -host" of release 1.9.0 can
	// have replaced the value, and kept the note.
	Sum    uint32        `json:"sum"`
	Drains []listedDrain `json:"drains"`
}

// listedDrain is a Drain in a drainList.
type listedDrain struct {
	Host  string `json:"host,omitempty"`
	Alias string `json:"alias,omitempty"`
	listedRequest
	// IsNew means that the author and the time are those of the mark. The write adds them
	// after the plan is made.
	IsNew bool `json:"new,omitempty"`
	// IsInherited means that the write of the mark has copied the drain from another instance of its host.
	IsInherited bool `json:"inherited,omitempty"`
	// Writers are Drain.writers of a host's drain, up to the previous write of the mark.
	Writers []string `json:"writers,omitempty"`
	// TTLMS counts from the write of the mark. It is 0 if the drain lasts as long as the mark.
	TTLMS   int64           `json:"ttl,omitempty"`
	Earlier []listedRequest `json:"earlier,omitempty"`
}

// listedRequest is a proto.DrainCause in a drainList.
type listedRequest struct {
	Reason [2]uint `json:"reason,omitzero"` // the offsets in the mark's value at which the reason begins and ends
	By     string  `json:"by,omitempty"`
	TimeMS int64   `json:"time,omitempty"` // the time of the request, in milliseconds since 1970
}

// SetMarkAge sets r.MarkAge. For a mark with a TTL, whole and left are that TTL and its remaining time.
// Otherwise they are 0, and the age is measured against now, the cluster's time.
func (r *Record) SetMarkAge(whole, left time.Duration, now time.Time) {
	if written := origin.Of(r.DrainMark.Fields).Time; whole > 0 {
		r.MarkAge = whole - left
	} else if !written.IsZero() {
		r.MarkAge = max(0, now.Sub(written))
	}
}

// markTimeLeftMS returns the time until the instance's mark expires, or nil if it has no TTL.
func (r *Record) markTimeLeftMS() *int64 {
	if ttl, ok := ctl.ParseLifetime(r.DrainMark.Link); ok {
		return new(max(0, ttl-r.MarkAge).Milliseconds())
	}
	return nil
}

// Drains returns the drains that the instance's mark lists, without those that have expired before the
// mark. There is at least one if the mark exists. Any client can write a mark, so the texts can be anything.
func (r *Record) Drains() Drains {
	mark := &r.DrainMark
	if !mark.Exists() {
		return nil
	}
	written := origin.Of(mark.Fields)
	user, _ := written.Client()
	cause := proto.DrainCause{Reason: string(mark.Value), By: written.Author, Time: written.Time}
	whole := Drain{DrainCause: cause, TimeLeftMS: r.markTimeLeftMS(), writers: []string{user}}

	note := string(origin.Note(mark.Fields))
	kind, list, _ := strings.Cut(note, "\n")
	if all := parseDrainList(list, whole, r.MarkAge); all != nil {
		return all
	}
	whole.Host, whole.Alias = parseHosts(kind)
	whole.isVague = note == ""
	return Drains{whole}
}

// parseHosts reads the first line of a note. Both results are "" for a drain by name.
func parseHosts(line string) (host, alias string) {
	if names, hasHost := strings.CutPrefix(line, hostNotePrefix); hasHost {
		host, alias, _ = strings.Cut(names, " ")
	}
	return host, alias
}

// parseDrainList returns the drains in the second line of a note, or nil if that line does not describe
// the mark. whole has the value, author, time and remaining TTL of the mark.
func parseDrainList(text string, whole Drain, age time.Duration) (all Drains) {
	var list drainList
	if text == "" || json.Unmarshal([]byte(text), &list) != nil || list.Sum != crc32.ChecksumIEEE([]byte(whole.Reason)) {
		return nil
	}
	for _, listed := range list.Drains {
		d := Drain{
			Host: listed.Host, Alias: listed.Alias, DrainCause: listed.parse(whole.Reason), TimeLeftMS: whole.TimeLeftMS,
		}
		if listed.IsNew {
			d.By, d.Time, d.writers = whole.By, whole.Time, whole.writers
		} else if len(listed.Writers) > 0 {
			d.writers = slices.Compact(slices.Sorted(slices.Values(slices.Concat(listed.Writers, whole.writers))))
		}
		if listed.TTLMS > 0 {
			left := listed.TTLMS - age.Milliseconds()
			if left <= 0 {
				continue
			}
			if d.TimeLeftMS == nil || left < *d.TimeLeftMS {
				d.TimeLeftMS = &left
			}
		}
		for _, request := range listed.Earlier { // a command that was typed twice adds nothing
			earlier := request.parse(whole.Reason)
			repeats := func(other proto.DrainCause) bool { return earlier.Reason == other.Reason && earlier.By == other.By }
			if !repeats(d.DrainCause) && !slices.ContainsFunc(d.Earlier, repeats) {
				d.Earlier = append(d.Earlier, earlier)
			}
		}
		all = append(all, d)
	}
	return all
}

func (l listedRequest) parse(value string) proto.DrainCause {
	end := min(l.Reason[1], uint(len(value)))
	r := proto.DrainCause{Reason: value[min(l.Reason[0], end):end], By: l.By}
	if l.TimeMS != 0 {
		r.Time = time.UnixMilli(l.TimeMS).UTC()
	}
	return r
}

// Mark is the content of a drain mark that is to be written.
type Mark struct {
	Value, Note []byte
	TTL         time.Duration // 0: none
}

var errTooManyDrains = errors.New("its drain mark has no room for so many drains, or such long host names: end one first")

// Mark returns the instance's mark after the change, or nil if the mark is to be deleted.
func (c DrainChange) Mark() (*Mark, error) {
	all := slices.Clone(c.after)
	if len(all) == 0 {
		return nil, nil
	}
	for {
		if mark := all.encode(); len(mark.Note) <= maxNote {
			return mark, nil
		}
		longest := slices.MaxFunc(all, func(a, b Drain) int { return cmp.Compare(len(a.Earlier), len(b.Earlier)) })
		if len(longest.Earlier) == 0 {
			return nil, errTooManyDrains
		}
		i := slices.IndexFunc(all, func(d Drain) bool { return d.Host == longest.Host })
		all[i].Earlier = longest.Earlier[:len(longest.Earlier)-1]
	}
}

// ttl returns the TTL of the mark: the time until the last drain expires, or 0 if one has no TTL.
func (all Drains) ttl() time.Duration {
	longest := ctl.MinLifetime
	for _, d := range all {
		if d.TimeLeftMS == nil {
			return 0
		}
		longest = max(longest, time.Duration(*d.TimeLeftMS)*time.Millisecond)
	}
	return min(longest, ctl.MaxLifetime)
}

func (all Drains) encode() *Mark {
	mark, first := &Mark{TTL: all.ttl()}, all[0]
	kind := byNameNote
	if len(all) == 1 && first.Host != "" {
		kind = hostNotePrefix + first.Host + " " + first.Alias
	}
	if len(all) == 1 && first.isNew && len(first.Earlier) == 0 {
		mark.Value, mark.Note = []byte(first.Reason), []byte(strings.TrimSpace(kind))
		return mark
	}

	var list drainList
	for _, d := range all {
		listed := listedDrain{Host: d.Host, Alias: d.Alias, listedRequest: mark.add("", d.DrainCause), IsNew: d.isNew}
		if d.Host != "" {
			listed.IsInherited, listed.Writers = d.isInherited, d.writers
		}
		if d.TimeLeftMS != nil && (mark.TTL == 0 || *d.TimeLeftMS < all.longestMS()) {
			listed.TTLMS = *d.TimeLeftMS
		}
		for _, earlier := range d.Earlier {
			if earlier.Reason == d.Reason { // the value stays the same if a command is typed twice
				listed.Earlier = append(listed.Earlier, listAt(earlier, listed.Reason))
			} else {
				listed.Earlier = append(listed.Earlier, mark.add("earlier: ", earlier))
			}
		}
		list.Drains = append(list.Drains, listed)
	}
	list.Sum = crc32.ChecksumIEEE(mark.Value)
	text, _ := json.Marshal(list) // these types cannot fail
	mark.Note = append([]byte(kind+"\n"), text...)
	return mark
}

// longestMS returns the time left of the drain that expires last. All drains must have a TTL.
func (all Drains) longestMS() int64 {
	return *slices.MaxFunc(all, func(a, b Drain) int { return cmp.Compare(*a.TimeLeftMS, *b.TimeLeftMS) }).TimeLeftMS
}

// add appends the reason of a request to the mark's value, after a label for people.
func (m *Mark) add(label string, r proto.DrainCause) listedRequest {
	if r.Reason == "" {
		return listAt(r, [2]uint{})
	}
	if len(m.Value) > 0 {
		m.Value = append(m.Value, "; "...)
	}
	m.Value = append(m.Value, label+r.Reason...)
	return listAt(r, [2]uint{uint(len(m.Value) - len(r.Reason)), uint(len(m.Value))})
}

func listAt(r proto.DrainCause, reason [2]uint) listedRequest {
	listed := listedRequest{Reason: reason, By: r.By}
	if !r.Time.IsZero() {
		listed.TimeMS = r.Time.UnixMilli()
	}
	return listed
}

// DrainVerbOf returns "drain" or "undrain" for the change of a drain mark, and "" for other files. fields
// are those of the change.
func DrainVerbOf(path string, isDeleted bool, fields []byte) string {
	if !strings.HasPrefix(path, ctl.Drained+"/") {
		return ""
	}
	if _, isAdded := AddedDrain(fields); isDeleted || !isAdded {
		return "undrain"
	}
	return "drain"
}

// AddedDrain reports whether the write of a mark with these fields has added a drain, and not ended one. If
// that is the drain of a host, it also returns the host.
func AddedDrain(fields []byte) (host string, isAdded bool) {
	kind, text, _ := strings.Cut(string(origin.Note(fields)), "\n")
	var list drainList
	if json.Unmarshal([]byte(text), &list) != nil {
		host, _ = parseHosts(kind)
		return host, true
	}
	i := slices.IndexFunc(list.Drains, func(d listedDrain) bool { return d.IsNew || d.IsInherited })
	if i < 0 {
		return "", false
	}
	return list.Drains[i].Host, true
}
