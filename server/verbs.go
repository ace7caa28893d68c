package server

import (
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/rights/access"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/proto/verbs"
)

// verb is what the server knows about a verb.
type verb struct {
	verbs.Info
	serve handler // nil: the verb is refused as unknown
}

// handler serves the current request, which has index i. It answers the request, or ensures that it
// will be answered. If it returns an error, the caller answers with that.
type handler func(c *conn, i int32) error

// handlers returns the methods that serve the verbs. PEER has none: see identify.
func handlers() map[proto.Request_Verb]handler {
	return map[proto.Request_Verb]handler{
		proto.Request_GET:      (*conn).serveGetOrStat,
		proto.Request_STAT:     (*conn).serveGetOrStat,
		proto.Request_SET:      (*conn).serveSet,
		proto.Request_DEL:      (*conn).serveDel,
		proto.Request_REV:      (*conn).serveRev,
		proto.Request_TXN:      (*conn).serveTxn,
		proto.Request_COMMIT:   (*conn).serveTxn,
		proto.Request_CHECKIN:  (*conn).serveCheckin,
		proto.Request_ESET:     (*conn).serveESet,
		proto.Request_REGISTER: (*conn).serveRegister,
		proto.Request_DRAIN:    (*conn).serveDrain,
		proto.Request_NOP:      (*conn).serveNop,
		proto.Request_SELF:     (*conn).serveSelf,
		proto.Request_STATUS:   (*conn).serveStatus,
		proto.Request_CLIENTS:  (*conn).serveClients,
		proto.Request_WATCHERS: (*conn).serveWatchers,
		proto.Request_REPORT:   (*conn).serveReport,
		proto.Request_RULES:    (*conn).serveRules,
		proto.Request_GETDIR:   (*conn).serveGetDir,
		proto.Request_WALK:     (*conn).serveWalk,
		proto.Request_LIST:     (*conn).serveWalk,
		proto.Request_LOG:      (*conn).serveLog,
		proto.Request_EXPOSURE: (*conn).serveExposure,
		proto.Request_WAIT:     (*conn).serveWait,
		proto.Request_WATCH:    (*conn).serveWatch,
		proto.Request_FOLLOW:   (*conn).serveFollow,
		proto.Request_PROGRESS: (*conn).serveProgress,
		proto.Request_SAVED:    (*conn).serveSaved,
		proto.Request_CANCEL:   (*conn).serveCancel,
		proto.Request_ACCESS:   (*conn).serveAccess,
	}
}

// verbTable has the verbs by their numbers. Its last entry stands for all numbers that are too high.
type verbTable [verbs.Limit + 1]verb

// newVerbTable joins the table of verbs with the handlers. A verb without a row in the table is
// refused, even if it has a handler.
func newVerbTable(table *verbs.Table, handlers map[proto.Request_Verb]handler) *verbTable {
	t := new(verbTable)
	for number := range t {
		t[number].Info = table.Info(proto.Request_Verb(number))
	}
	for number := range table.All() {
		t[number].serve = handlers[number]
	}
	return t
}

func (t *verbTable) find(number proto.Request_Verb) *verb {
	return &t[min(uint32(number), verbs.Limit)]
}

// serveRequest serves the current request.
func (c *conn) serveRequest() {
	i, ok := c.begin()
	if !ok {
		return
	}
	if err := c.serveVerb(i); err != nil {
		c.finish(i, failed(c.withCall(err)))
	}
}

// serveVerb checks that the client may use the verb before it looks at anything else in the
// request. An error is the answer.
func (c *conn) serveVerb(i int32) error {
	if !c.call.All(proto.HasVerb) {
		return errUnknownVerb
	}
	v := c.srv.verbs.find(c.call.Verb)
	if !c.allows(access.Level(v.Access)) {
		return errNoAccess
	}
	if v.serve == nil {
		return errUnknownVerb
	}

	if err := c.checkOpen(); err != nil {
		return err
	}
	return v.serve(c, i)
}

// allows reports whether the client may use verbs of a level. The rights of a user change while its
// connection is open, and a client without a secret can lose its rights.
func (c *conn) allows(needs access.Level) bool {
	switch {
	case c.who.Name() == "":
		return c.level >= needs && (needs == access.Nothing || c.who.User() != rights.Nobody())
	case needs == access.Read: // Avoid LevelOf, which would search the rules for a write permission.
		return c.who.User() != rights.Nobody()
	}
	return access.LevelOf(c.who.User()) >= needs
}

func (c *conn) serveSelf(i int32) error {
	r := reply{flags: valid | done, value: []byte(c.cfg.Node.ID()), path: c.nameJournal()}
	if c.call.Full {
		r.length, r.hasLen = proto.APILevel, true
	}
	if r.path == c.cfg.Journal {
		r.at, r.changed = c.cfg.JournalWrongUpTo, c.cfg.JournalDiscards
	}
	c.finish(i, &r)
	return nil
}

// serveAccess sets the permissions of the following requests according to the secret. A wrong secret
// changes nothing. The refusal names the cluster, so that a mirror can tell that it has reached another
// cluster, and keep its saved copy.
func (c *conn) serveAccess(i int32) error {
	if err := checkLength("the secret", len(c.call.Value), maxPendingFrame); err != nil {
		return err
	}
	who, ok := c.cfg.Secrets.Identify(c.cfg.Node.Users(), c.call.Value)
	if !ok {
		c.noteWrongSecret()
		c.finish(i, &reply{err: errNoAccess, namesCluster: true})
		return nil
	}
	if c.cfg.Secrets.IsOld(c.call.Value) {
		c.cfg.Counts.OldSecrets.Add(1)
		c.cfg.Warn("a client presented a secret that is being rotated", "client", c.pc.RemoteAddr())
	}
	c.setClient(who)
	c.finish(i, &reply{flags: valid | done})
	return nil
}

// serveCancel ends the stream and the responses of another request. That request stays outstanding
// until it has been served, so clients cannot exceed MaxOutstanding by cancelling. A write cannot
// be undone.
func (c *conn) serveCancel(i int32) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	target := int32(none)
	if c.call.All(proto.HasOtherTag) {
		target = c.requests.find(c.call.OtherTag)
	}
	if target == none || target == i {
		c.finishLocked(i, failed(otherError("unknown tag")))
		return nil
	}

	c.requests.silence(target)
	c.removeStreamLocked(target) // Free the stream's slot now: it may end only after the client's next WATCH.
	if s := c.requests.all[target].running; s != nil {
		s.stop()
	}
	if stop := c.requests.all[target].stop; stop != nil {
		stop()
	}
	c.finishLocked(i, &reply{flags: valid | done})
	return nil
}
