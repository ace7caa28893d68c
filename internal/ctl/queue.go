package ctl

import (
	"bytes"
	"fmt"
	"strconv"
)

// This file has the rule of a lock's queue, for nodes and clients. A place is a contender's file in the
// queue. Each place has a limit: the number of holders that it allows. That is 1 for a lock or an
// election, and more for a semaphore.
//
//	a place holds <=> fewer than its limit are ahead of it, and all of them have the same limit
//
// The places ahead can only leave, so a holder stays one until its own file changes. The latest
// holder has all others ahead of it, so they agree on a limit and do not exceed it. A client that
// knows no semaphores waits until it is first, which is the rule for a limit of 1.

// MaxHolders is the highest limit of a semaphore. It bounds the size of a transaction that has a step
// for each place from Blockers.
const MaxHolders = 500

// limitWord stands between the session and the limit in the value of a semaphore's place.
const limitWord = " holders="

// Place is a file in the queue of a lock.
type Place struct {
	Path  string
	Token int64 // the revision of the file
	Limit int
}

// CheckHolders returns an error unless limit is a valid number of holders for a semaphore.
func CheckHolders(limit int64) error {
	if limit < 1 || limit > MaxHolders {
		return fmt.Errorf("a semaphore has 1 to %d holders, not %d", MaxHolders, limit)
	}
	return nil
}

// PlaceValue returns the value of a place in a lock or a semaphore: the session's name, followed by the
// limit unless that is 1.
func PlaceValue(session string, limit int) []byte {
	if limit == 1 {
		return []byte(session)
	}
	return []byte(session + limitWord + strconv.Itoa(limit))
}

// NewPlace returns the place for a file. Its limit, the number of holders that it allows, is 1 by
// default. The value sets another limit only if it begins with the name of the file's session, so that
// the value of an election's candidate cannot set one by accident.
func NewPlace(path string, value []byte, rev int64) Place {
	if session, number, ok := bytes.Cut(value, []byte(limitWord)); ok && LockOf(path, string(session)) != "" {
		if n, err := strconv.ParseUint(string(number), 10, 16); err == nil && CheckHolders(int64(n)) == nil {
			return Place{path, rev, int(n)}
		}
	}
	return Place{path, rev, 1}
}

// Blockers returns the places that keep p from holding the lock, or nil if p holds it. At least one of
// them has to leave before p can hold it. ahead has the places before p, the nearest first: all of them,
// or at least p.Limit.
func (p Place) Blockers(ahead []Place) []Place {
	ahead = ahead[:min(len(ahead), p.Limit)]
	for i, other := range ahead {
		if other.Limit != p.Limit {
			return ahead[i : i+1]
		}
	}
	if len(ahead) < p.Limit {
		return nil
	}
	return ahead
}

// CountHolders returns how many places at the start of a queue hold the lock.
func CountHolders(queue []Place) (n int) {
	for n < len(queue) && n < queue[0].Limit && queue[n].Limit == queue[0].Limit {
		n++
	}
	return n
}

// OtherLimitText returns the message that refuses a contender for a lock or a semaphore, because it asks
// for another number of holders than the first contender in the queue.
func OtherLimitText(present, wanted int) string {
	return fmt.Sprintf("the lock is in use with holders=%d, and this contender has holders=%d: "+
		"all need the same number, which can change once the queue is empty", present, wanted)
}
