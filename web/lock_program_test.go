package web

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/internal/api"
	"github.com/ha/doozer/store"
)

// This file has the programs of TestLocksHaveOneHolderUnderFaults.

// lockStyle is how a program leaves a queue, and what it does about its unanswered requests.
type lockStyle string

const (
	byTxn      lockStyle = "txn" // as a program that uses /v1/txn
	byToken    lockStyle = "token"
	byID       lockStyle = "id"
	voidsLater lockStyle = "voids-later" // it can ask again before it has voided its earlier ids
	voidsFirst lockStyle = "voids-first" // as the present ones
)

func (s lockStyle) hasIDs() bool { return s != byTxn && s != byToken }

const lockRules = "write /job/**"

type lockProgram struct {
	c        *pausingCluster
	style    lockStyle
	rng      *rand.Rand
	user     string
	password atomic.Pointer[string]
	session  string
	limits   []int // each request draws one

	doubts      map[string][]string // by lock: the ids of requests that may still resume
	isDisturbed atomic.Bool         // the operator is changing the user

	grants, repeats, denials int
}

func newLockProgram(c *pausingCluster, user string, style lockStyle, seed rand.Source) *lockProgram {
	p := &lockProgram{c: c, style: style, rng: rand.New(seed), user: user, doubts: map[string][]string{}}
	p.password.Store(new(userPassword))
	c.setUser(user, userPassword, lockRules)
	return p
}

type lockAnswer struct {
	Session string
	Held    bool
	Token   int64

	status int
	etag   string
}

func (a lockAnswer) isDenied() bool {
	return a.status == http.StatusUnauthorized || a.status == http.StatusForbidden
}

// ask sends a request to further nodes until one answers. No node notices that the program has left.
func (p *lockProgram) ask(method, address, body string) lockAnswer {
	answers := make(chan lockAnswer, 1)
	for node := p.rng.IntN(len(p.c.nodes)); ; node++ {
		ctx := context.WithValue(context.Background(), pausesKey{}, rand.New(rand.NewPCG(p.rng.Uint64(), 0)))
		p.c.running.Go(func() {
			w := httptest.NewRecorder()
			r := httptest.NewRequestWithContext(ctx, method, "http://localhost/v1/"+address, strings.NewReader(body))
			r.Header.Set("Content-Type", "application/json")
			r.SetBasicAuth(p.user, *p.password.Load())
			pauseRequest(ctx)
			p.c.nodes[node%len(p.c.nodes)].ServeHTTP(w, r)

			got := lockAnswer{status: w.Code, etag: strings.Trim(w.Header().Get("ETag"), `"`)}
			if w.Code >= 500 || w.Code == http.StatusBadRequest || got.etag == "" && json.Unmarshal(w.Body.Bytes(), &got) != nil {
				p.c.t.Error(method, address, w.Code, w.Body)
			}
			select {
			case answers <- got:
			default:
			}
		})
		select {
		case got := <-answers:
			return got
		case <-time.After(300 * time.Millisecond):
			p.repeats++
		}
	}
}

// askUntilAllowed repeats a request that is denied, since that answer says nothing about a place.
func (p *lockProgram) askUntilAllowed(method, address, body string) lockAnswer {
	for ; ; time.Sleep(200 * time.Millisecond) {
		if got := p.ask(method, address, body); !got.isDenied() {
			return got
		}
	}
}

// randomSpan returns a time below a limit.
func (p *lockProgram) randomSpan(limit time.Duration) time.Duration {
	return time.Duration(p.rng.Int64N(int64(limit)))
}

// disturb lets the operator take the program's permission away for a while, or replace its secret,
// which the program receives late.
func (p *lockProgram) disturb() {
	delay, span, kind := p.randomSpan(300*time.Millisecond), p.randomSpan(3*time.Second), p.rng.IntN(3)
	next := fmt.Sprint(userPassword, p.rng.Uint64())
	if p.isDisturbed.Swap(true) {
		return
	}
	p.c.running.Go(func() {
		defer p.isDisturbed.Store(false)
		time.Sleep(delay)
		password, rules := *p.password.Load(), []string{lockRules, "read /job/**", "write /other/**"}[kind]
		if rules == lockRules {
			password = next
		}
		p.c.setUser(p.user, password, rules)
		time.Sleep(span)
		p.c.setUser(p.user, password, lockRules)
		p.password.Store(&password)
	})
}

func (p *lockProgram) newID() string {
	if !p.style.hasIDs() {
		return ""
	}
	return fmt.Sprintf("&id=%016x&stamp=%s", p.rng.Uint64(), p.c.nodes[0].freshStamp())
}

func (p *lockProgram) fileIn(lock string) string { return lock + "/" + p.session + ownPlace }

func (p *lockProgram) run() {
	p.session = p.askUntilAllowed("POST", "sessions?lease=3600"+p.newID(), "").Session
	for round := range 30 {
		lock := contendedLocks[p.rng.IntN(4)/3]
		if p.style == voidsFirst || p.rng.IntN(4) == 0 {
			p.resolveDoubts(lock)
		}
		p.contend(lock, []string{"", fmt.Sprint("round ", round)}[min(1, p.rng.IntN(3))])
		time.Sleep(p.randomSpan(time.Second) * time.Duration(p.rng.IntN(2)))
	}
	for _, lock := range contendedLocks {
		p.resolveDoubts(lock)
	}
}

// contend tries a lock or waits for it, holds it if it can, and leaves the queue. With a value it
// is a campaign.
func (p *lockProgram) contend(lock, value string) {
	route, id, wait := "locks", p.newID(), []string{"", "&wait=1"}[p.rng.IntN(2)]
	limit, holders := p.limits[0], ""
	if len(p.limits) > 1 {
		limit = p.limits[p.rng.IntN(len(p.limits))]
		value, holders = "", fmt.Sprint("&holders=", limit)
	}
	if value != "" {
		route = "elections"
	}
	address, repeats := route+lock+"?session="+p.session+id, p.repeats
	if wait != "" && p.rng.IntN(6) == 0 {
		p.disturb()
	}

	got := p.ask("POST", address+wait+holders, value)
	if got.status == http.StatusAccepted && p.style.hasIDs() && !p.isFromEarlierID(lock, got.Token) {
		p.c.beginWait(p.fileIn(lock), got.Token)
	}
	for got.status == http.StatusAccepted && p.rng.IntN(4) > 0 {
		got = p.ask("POST", address+wait+holders, value)
	}
	switch {
	case got.Held:
		holder := place{Session: p.session, Token: got.Token}
		if value != "" && p.style.hasIDs() {
			holder.value = []byte(value)
		}
		p.grants++
		p.c.hold(lock, grant{holder, limit}, p.randomSpan(2*time.Second))
	case got.isDenied():
		p.denials++
	case got.status == http.StatusPreconditionFailed && p.style != voidsLater && (holders == "" || p.style.hasIDs()):
		p.c.t.Errorf("the campaign %q for %s has met the place of another one", value, lock)
	}
	p.c.endWait(p.fileIn(lock))

	if p.repeats > repeats && (p.style == voidsLater || p.style == voidsFirst) {
		p.doubts[lock] = append(p.doubts[lock], id)
	}
	p.leave(lock, address)
}

// isFromEarlierID reports whether a request that the program has given up has created its place.
// The rest of that request may delete the place, so only voidsLater can lose its turn that way.
func (p *lockProgram) isFromEarlierID(lock string, token int64) bool {
	return slices.ContainsFunc(p.doubts[lock], func(id string) bool {
		text, _, _ := strings.Cut(strings.TrimPrefix(id, "&id="), "&")
		first, _ := p.c.latest.Outcome(p.keyOf(text))
		return first.Rev == token
	})
}

// keyOf returns the key under which the cluster records an id of the program.
func (p *lockProgram) keyOf(id string) store.WriteKey {
	who, _ := p.c.nodes[0].users.LoginByName(p.user)
	written, err := api.NewWriteID(who, []byte(id), nil)
	if err != nil {
		p.c.t.Error(id, err)
	}
	return written.Key
}

// resolveDoubts voids the ids of unanswered requests, and deletes the place that these have created.
func (p *lockProgram) resolveDoubts(lock string) {
	if p.doubts[lock] == nil {
		return
	}
	for _, id := range p.doubts[lock] {
		p.askUntilAllowed("POST", "txn?"+id[1:], deletionOf(p.fileIn(lock), "0"))
	}
	delete(p.doubts, lock)
	p.leave(lock, "")
}

func deletionOf(file, rev string) string {
	return fmt.Sprintf(`{"steps":[{"op":"del","path":%q,"rev":%s}]}`, file, rev)
}

// leave deletes the program's place. address is that of its request for the lock.
func (p *lockProgram) leave(lock, address string) {
	defer p.checkNoPlaceIsLeft(lock)
	if p.style != byID {
		token := p.askUntilAllowed("GET", "files"+p.fileIn(lock), "").etag
		if token == "" {
			return
		}
		if p.style != byToken {
			p.askUntilAllowed("POST", "txn", deletionOf(p.fileIn(lock), token))
			return
		}
		address += "&token=" + token
	}
	if got := p.askUntilAllowed("DELETE", address, ""); got.status != http.StatusOK {
		p.c.t.Error("DELETE", address, got)
	}
}

// Without ids, a late request can create a place, and the libraries look for it: see their tests.
func (p *lockProgram) checkNoPlaceIsLeft(locks ...string) {
	for _, lock := range locks {
		if _, rev := p.c.latest.View().Stat(p.fileIn(lock)); rev > 0 && p.style.hasIDs() && p.doubts[lock] == nil {
			p.c.t.Errorf("the abandoned place %d is in the queue of %s", rev, lock)
		}
	}
}
