package web

import (
	"cmp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ha/doozer/internal/meta/owners"
	"github.com/ha/doozer/internal/rights"
)

// This file builds the answer of GET /v1/sessions from a snapshot. Its size is bounded however many sessions
// there are: the parameter filter finds the others.
const (
	maxListed       = 500 // sessions, and also the places that the listed locks share
	minListedPlaces = 5   // the share of each lock, at least
	maxSessionLocks = 10  // paths in each list of a session

	maxFilterWords = 16
)

// sessionList is the answer of GET /v1/sessions.
type sessionList struct {
	Rev      int64                 `json:"rev"`
	MayEnd   bool                  `json:"may_end"` // the sender may end the sessions of all users
	Locks    listed[listedLock]    `json:"locks"`
	Sessions listed[listedSession] `json:"sessions"`
}

// listed is a list of which the answer may have only the beginning.
type listed[T any] struct {
	Total int `json:"total"` // without the filter
	Found int `json:"found"` // with the filter
	List  []T `json:"list"`
}

// listedLock is a lock with its queue, or with a part of it. The counts are those of the whole queue.
type listedLock struct {
	Path      string        `json:"path"`
	Limit     int           `json:"limit"`
	Holders   int           `json:"holders"`
	Waiters   int           `json:"waiters"`
	Obstacles int           `json:"obstacles"`
	Omitted   int           `json:"omitted"` // the number of places that Queue lacks
	Queue     []listedPlace `json:"queue"`
}

// listedPlace is a file in the queue of a lock.
type listedPlace struct {
	File    string      `json:"file"`
	Role    owners.Role `json:"role"`
	Rank    int         `json:"rank"` // the number of the place among those with its role, from 1
	Token   int64       `json:"token"`
	Session string      `json:"session,omitempty"`
	Label   string      `json:"label,omitempty"`
	Value   string      `json:"value,omitempty"`
	AgeMS   *int64      `json:"age_ms,omitempty"` // the time since the file was written, if that is known
	Expires bool        `json:"expires,omitempty"`
	// IsStopping is true if the session has ended, and the file stays so that its program has time to stop.
	IsStopping bool `json:"stopping,omitempty"`
	// LeftMS is how much of that time is left at least, if that is known.
	LeftMS *int64 `json:"time_left_ms,omitempty"`
	// MayEnd says that the sender may end the session of this holder, or the wait for this stopping one.
	MayEnd bool `json:"may_end,omitempty"`
	// Owner is the session of a holder, which the list of sessions may lack.
	Owner *listedSession `json:"owner,omitempty"`
}

// listedSession is a session with its locks.
type listedSession struct {
	Session string    `json:"session"`
	Label   string    `json:"label,omitempty"`
	Files   int       `json:"files"`
	Holds   lockPaths `json:"holds"`
	Awaits  lockPaths `json:"awaits"`
	// Version changes with the number of files, and with each lock that the session holds or awaits.
	Version string `json:"version"`

	mayEnd bool // the session holds a lock, and the snapshot's user may end it
}

// lockPaths has the number of some locks, and the paths of the first ones.
type lockPaths struct {
	Count int      `json:"count"`
	Paths []string `json:"paths"`
}

// listSessions serves the sessions and the locks that the sender may see, as "doozer sessions" and "doozer
// locks" list them.
func (rq *request) listSessions() error {
	q := rq.parseQuery("filter", "local")
	filter, local := q.rowFilter("filter"), q.flag("local")
	if q.err != nil {
		return q.err
	}

	s, err := rq.recentSnapshot(local)
	if err != nil {
		return err
	}
	locks := s.selectLocks(filter, rq.cfg.Node.Now())
	for _, l := range locks.List {
		for i := range l.Queue {
			p := &l.Queue[i]
			p.MayEnd = p.Owner != nil && p.Owner.mayEnd || p.IsStopping && rq.may(rights.Write, p.File)
		}
	}
	return rq.send(sessionList{Rev: s.rev, MayEnd: rq.who.User().IsAdmin(), Locks: locks, Sessions: s.selectSessions(filter)})
}

// rowFilter selects the rows of a list by their texts. The zero value selects all.
type rowFilter struct {
	text  string
	words []string // in lower case
}

// rowFilter returns the filter in a URL parameter.
func (q *query) rowFilter(name string) rowFilter {
	text := q.values.Get(name)
	f := rowFilter{text, strings.Fields(strings.ToLower(text))}
	if len(f.words) > maxFilterWords {
		q.fail("a %s has at most %d words", name, maxFilterWords)
	}
	return f
}

// passes reports whether each word occurs in the text of a row, which is in lower case. The row's session
// counts only by its whole name, since short words occur in random names.
func (f rowFilter) passes(text, session string) bool {
	return session != "" && f.text == session ||
		!slices.ContainsFunc(f.words, func(word string) bool { return !strings.Contains(text, word) })
}

// placeText returns the text of a place for a rowFilter.
func placeText(lock string, p *owners.Place) string {
	texts := []string{lock, string(p.Role), cmp.Or(p.Label, p.Session, p.Path), cutText(string(p.Value))}
	if p.Role == owners.Holder {
		texts = append(texts, strconv.FormatInt(p.Token, 10))
	}
	return strings.ToLower(strings.Join(texts, "\n"))
}

func (s *sessionSnapshot) selectSessions(filter rowFilter) listed[listedSession] {
	result := listed[listedSession]{Total: len(s.sessions), List: []listedSession{}}
	for i := range s.sessions {
		if one := &s.sessions[i]; filter.passes(one.text, one.Session) {
			if result.Found++; result.Found <= maxListed {
				result.List = append(result.List, one.listedSession)
			}
		}
	}
	return result
}

// selectLocks lists the locks in whose queue a place passes the filter.
func (s *sessionSnapshot) selectLocks(filter rowFilter, now time.Time) listed[listedLock] {
	result := listed[listedLock]{Total: len(s.locks), List: []listedLock{}}
	var chosen []*searchedLock
	for i := range s.locks {
		if l := &s.locks[i]; l.hasMatch(filter) {
			if result.Found++; result.Found <= maxListed {
				chosen = append(chosen, l)
			}
		}
	}
	for i, places := 0, 0; i < len(chosen) && places < maxListed; i++ {
		l := s.describeLock(chosen[i], filter, max(minListedPlaces, maxListed/len(chosen)), now)
		result.List, places = append(result.List, l), places+len(l.Queue)
	}
	return result
}

func (l *searchedLock) hasMatch(filter rowFilter) bool {
	for i, text := range l.texts {
		if filter.passes(text, l.Queue[i].Session) {
			return true
		}
	}
	return false
}

// describeLock returns a lock with up to most places that pass the filter. It adds the first minListedPlaces in
// any case, so that a waiter appears together with the places for which it waits.
func (s *sessionSnapshot) describeLock(l *searchedLock, filter rowFilter, most int, now time.Time) listedLock {
	result, passed := listedLock{Path: l.Path, Limit: l.Limit}, 0
	counts := map[owners.Role]*int{
		owners.Holder: &result.Holders, owners.Waiter: &result.Waiters, owners.Obstacle: &result.Obstacles,
	}
	for i := range l.Queue {
		p := &l.Queue[i]
		rank := counts[p.Role]
		*rank++
		if passed < most && filter.passes(l.texts[i], p.Session) {
			passed++
		} else if i >= minListedPlaces {
			result.Omitted++
			continue
		}

		place := listedPlace{
			File: p.Path, Role: p.Role, Rank: *rank, Token: p.Token, Session: p.Session, Expires: p.Expires,
			Label: cutText(p.Label), Value: cutText(string(p.Value)),
		}
		if !p.Since.IsZero() {
			place.AgeMS = new(max(0, now.Sub(p.Since).Milliseconds()))
		}
		end, isStopping := s.stopping[p.Path]
		if place.IsStopping = isStopping; !end.IsZero() {
			place.LeftMS = new(max(0, end.Sub(now).Milliseconds()))
		}
		if p.Role == owners.Holder {
			place.Owner = s.findSession(p.Session)
		}
		result.Queue = append(result.Queue, place)
	}
	return result
}
