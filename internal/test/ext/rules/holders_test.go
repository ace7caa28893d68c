package rules

import (
	"cmp"
	"path"
	"slices"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/poll"
	"github.com/ha/doozer/internal/test/kit/require"
)

// If a client takes a lock from another session, by any route, the next holder waits until the first has had time
// to stop. In the first table the driver holds the lock, and in the second one it takes the lock.

func holderCases() []ruleCase {
	const noRenewals = "the driver renews no session"
	// takenBy has a script with curl take the driver's lock. As the holder's own user, only the holder's requests
	// tell the node that the script is another program.
	takenBy := func(user func(*site) login, take func(queueEntry) write) func(*trial) {
		return func(c *trial) {
			_, e := c.hold(c.driver)
			c.ok(dialHTTP(c.ctx, c.T, user(c.site)).write(take(e)))
			c.expectTimeToStop(e)
		}
	}
	sameUser, otherUser := func(s *site) login { return s.user }, func(s *site) login { return s.oncall }
	return []ruleCase{
		{name: "its user ends the session", oldNodes: leftOut, run: takenBy(sameUser, queueEntry.endSession)},
		{name: "its user deletes the entry", oldNodes: leftOut, run: takenBy(sameUser, queueEntry.delete)},
		{name: "another user ends the session", oldClients: true, oldNodes: leftOut, run: takenBy(otherUser, queueEntry.endSession)},
		{name: "another user deletes the entry", oldClients: true, oldNodes: leftOut, run: takenBy(otherUser, queueEntry.delete)},

		{name: "its own release is immediate", oldClients: true, oldNodes: works, run: func(c *trial) {
			h, e := c.hold(c.driver)
			c.ok(h.release())
			c.expectFree(e)
		}},
		{name: "the end of its own session is immediate", oldClients: true, oldNodes: works,
			unable: unable{viaCLI: "the command always releases its lock"},
			run: func(c *trial) {
				h, e := c.hold(c.driver)
				c.ok(h.endSession())
				c.expectFree(e)
			}},
		{name: "its release ends the time to stop", oldNodes: leftOut, run: func(c *trial) {
			h, e := c.hold(c.driver)
			c.ok(c.curl().write(e.endSession()))
			c.expectTimeToStop(e)
			_ = h.release() // it may report that the lock was lost
			c.expectFree(e)
		}},
		{name: "it waits for a holder that is stopping", oldClients: true, oldNodes: leftOut, run: func(c *trial) {
			first, e := c.hold(c.curl())
			result := c.queueUp(c.driver, 2)
			c.ok(dialHTTP(c.ctx, c.T, c.user).write(e.endSession()))
			c.expectTimeToStop(e)
			c.equal(len(result), 0, "two programs hold the lock")
			c.ok(first.release())
			c.ok(<-result)
		}},
		{name: "it notices the loss, and the lock passes on", oldClients: true, oldNodes: leftOut,
			unable: unable{viaTCP: noRenewals, viaHTTP: noRenewals},
			run: func(c *trial) {
				// On a busy machine, so short a session can expire at any step.
				var h holder
				poll.Limit(*patience).UntilNil(c, "it holds the lock", func() (err error) {
					h, err = c.driver.lock(c.lockPath(), 2*time.Second)
					return err
				})
				for _, e := range c.queue() {
					if err := c.curl().write(e.delete()); c.exists(e.session) {
						c.Fatalf("the session exists after the deletion of its entry, with the error %v", err)
					}
				}
				awaitEqual(c, h.hasLost, true)
				_, err := c.curl().lock(c.lockPath(), 0)
				c.ok(err)
			}},
	}
}

func takerCases() []ruleCase {
	const noRanges = "the library deletes no directories"
	withoutRanges := unable{viaPython: noRanges, viaTypeScript: noRanges}
	// The holder belongs to the driver's own user, unless the case says otherwise.
	hold := func(c *trial) queueEntry {
		_, e := c.hold(newTCPDriver(c.ctx, c.T, c.user))
		return e
	}
	waits := func(take func(queueEntry) write) func(*trial) {
		return func(c *trial) {
			e := hold(c)
			c.ok(c.driver.write(take(e)))
			c.expectTimeToStop(e)
		}
	}
	isRefused := func(take func(queueEntry) write) func(*trial) {
		return func(c *trial) { c.expectHeld(hold(c), take) }
	}
	passesOn := func(take func(queueEntry) write) func(*trial) {
		return func(c *trial) {
			e := hold(c)
			c.ok(c.driver.write(take(e).now()))
			c.expectFree(e)
		}
	}
	// twice has the user oncall delete the entry of a holder that is stopping.
	twice := func(take func(queueEntry) write) func(*trial) {
		return func(c *trial) {
			e, taker := hold(c), c.driverAs(c.oncall)
			c.ok(taker.write(take(e)))
			c.expectTimeToStop(e)
			c.expect(taker.write(take(e)), lockHeld)
			c.expectTimeToStop(e)
			c.ok(taker.write(take(e).now()))
			c.expectFree(e)
		}
	}
	return []ruleCase{
		{name: "the session", oldClients: true, run: waits(queueEntry.endSession)},
		{name: "the session's file", oldClients: true,
			run: waits(func(e queueEntry) write { return newWrite(alone, del(e.session)) })},
		{name: "the session in a transaction", oldClients: true,
			run: waits(func(e queueEntry) write { return newWrite(asTxn, del(e.session)) })},
		{name: "the entry", oldClients: true, run: waits(queueEntry.delete)},
		{name: "the entry with its token", oldClients: true, run: waits(queueEntry.deleteByToken)},
		{name: "the entry in a transaction", oldClients: true,
			run: waits(func(e queueEntry) write { return newWrite(asTxn, del(e.path)) })},
		{name: "the session and the entry",
			run: waits(func(e queueEntry) write { return newWrite(asTxn, del(e.path), del(e.session)) })},

		{name: "an overwrite", run: isRefused(func(e queueEntry) write { return newWrite(asTxn, set(e.path, "mine")) })},
		{name: "the lock's directory", unable: withoutRanges, run: isRefused(queueEntry.deleteLock)},
		{name: "a directory above the lock", unable: withoutRanges,
			run: isRefused(func(e queueEntry) write { return newWrite(asDir, del(path.Dir(path.Dir(e.path)))) })},

		{name: "the session now", run: passesOn(queueEntry.endSession)},
		{name: "the entry now", run: passesOn(queueEntry.delete)},
		{name: "a transaction now", run: passesOn(func(e queueEntry) write { return newWrite(asTxn, del(e.path)) })},
		{name: "the directory now", unable: withoutRanges, run: passesOn(queueEntry.deleteLock)},

		{name: "the entry twice", run: twice(queueEntry.delete)},
		{name: "the entry twice with its token", run: twice(queueEntry.deleteByToken)},

		{name: "a stale token ends no session", oldClients: true, run: func(c *trial) {
			e := hold(c)
			c.expect(c.driver.write(newWrite(alone, del(e.path).since(e.token-1))), mismatch)
			c.expectUntouched(e)
		}},
		{name: "a failed transaction ends no session", oldClients: true, run: func(c *trial) {
			e := hold(c)
			c.change(set(c.dir+"/file", "a"))
			c.expectBlame(c.driver.write(newWrite(asTxn, del(e.path), absent(c.dir+"/file"))), 2)
			c.expectUntouched(e)
		}},
		{name: "a waiter's entry", oldClients: true, run: func(c *trial) {
			e := hold(c)
			c.queueUp(newTCPDriver(c.ctx, c.T, c.user), 2)
			waiter := c.queue()[1]
			c.ok(c.driver.write(waiter.delete()))
			c.equal(c.exists(waiter.path), false)
			c.equal(c.exists(waiter.session), true)
			c.expectUntouched(e)
		}},

		{name: "the entry of a session with another file", run: func(c *trial) {
			e := hold(c)
			other := c.addFileTo(e)
			c.expectHeld(e, queueEntry.delete)
			c.ok(c.driver.write(e.endSession()), "the way out that the error names")
			c.expectTimeToStop(e)
			c.await("the other file is deleted", func() bool { return !c.exists(other) })
		}},
		{name: "a session with two locks", run: func(c *trial) {
			e, second := hold(c), c.dir+"/second"
			_, err := dialHTTP(c.ctx, c.T, c.user).lockIn(path.Base(e.session), second)
			c.ok(err)
			other := c.queueOf(second)[0]
			c.expectHeld(e, queueEntry.delete)
			c.ok(c.driver.write(e.endSession()))
			c.expectTimeToStop(e)
			c.expectTimeToStop(other)
		}},
		{name: "the holders of a semaphore", oldClients: true, run: func(c *trial) {
			workers := dialHTTP(c.ctx, c.T, c.user)
			workers.holders = 2
			for range workers.holders {
				_, err := workers.lock(c.lockPath(), 0)
				c.ok(err)
			}
			entries := c.queue()
			c.ok(c.driver.write(entries[1].delete()))
			c.expectTimeToStop(entries[1])
			c.expectUntouched(entries[0])
		}},
		{name: "two sessions in a transaction", oldClients: true, run: func(c *trial) {
			e, second := hold(c), c.dir+"/second"
			_, err := c.curl().lock(second, 0)
			c.ok(err)
			other := c.queueOf(second)[0]
			c.ok(c.driver.write(newWrite(asTxn, del(e.session), del(other.path))))
			c.expectTimeToStop(e)
			c.expectTimeToStop(other)
		}},
		{name: "another user's session", run: func(c *trial) {
			e := hold(c)
			c.ok(c.driverAs(c.oncall).write(e.endSession()))
			c.expectTimeToStop(e)
		}},
		{name: "another user's session with a file that the user may write", run: func(c *trial) {
			e := hold(c)
			other := c.addFileTo(e)
			c.ok(c.driverAs(c.oncall).write(e.endSession()))
			c.expectTimeToStop(e)
			c.await("the other file is deleted", func() bool { return !c.exists(other) })
		}},
		{name: "another user's session with a file that the user may only read", oldClients: true, run: func(c *trial) {
			e := hold(c)
			other := c.addFileTo(e)
			taker := c.driverAs(c.addUser("read "+c.dir+"/**", "write "+c.lockPath()+"/**"))
			c.expect(taker.write(e.endSession()), denied)
			c.expectUntouched(e)
			c.equal(c.exists(other), true)
		}},
		{name: "a user that may only read the lock", oldClients: true, run: func(c *trial) {
			e := hold(c)
			reader := c.driverAs(c.addUser("read "+c.dir+"/**", "write "+c.dir+"/own/**"))
			for _, w := range []write{e.delete(), e.endSession(), newWrite(asTxn, set(e.path, "mine"))} {
				c.expect(reader.write(w), denied, w)
			}
			c.expectUntouched(e)
		}},
		{name: "a file that is no entry", oldClients: true, oldNodes: works, run: func(c *trial) {
			file := c.dir + "/web-1"
			c.change(set(file, "a"))
			c.ok(c.driver.write(newWrite(alone, set(file, "b"))))
			c.ok(c.driver.write(newWrite(alone, del(file))))
			c.equal(c.exists(file), false)
		}},
	}
}

// queueEntry is a file in the queue of a lock.
type queueEntry struct {
	path    string
	token   int64
	session string // the path of its session's file
}

func (e queueEntry) endSession() write    { return newWrite(asSession, del(e.session)) }
func (e queueEntry) delete() write        { return newWrite(alone, del(e.path)) }
func (e queueEntry) deleteByToken() write { return newWrite(alone, del(e.path).since(e.token)) }
func (e queueEntry) deleteLock() write    { return newWrite(asDir, del(path.Dir(e.path))) }

func (c *trial) lockPath() string { return c.dir + "/jobs/locks/nightly" }

// curl returns a driver for the user oncall, at another node than the trial's driver.
func (c *trial) curl() *httpDriver { return dialHTTP(c.ctx, c.T, c.oncall) }

// queue returns the entries of the trial's lock.
func (c *trial) queue() []queueEntry { return c.queueOf(c.lockPath()) }

// queueOf returns the entries of a lock, the oldest first.
func (c *trial) queueOf(lock string) (entries []queueEntry) {
	c.Helper()
	for f, err := range c.admin.Walk(c.ctx, lock+"/*") {
		c.ok(err)
		entries = append(entries, queueEntry{f.Path, f.Rev, "/ctl/sess/" + c.value("/ctl/link"+f.Path)})
	}
	slices.SortFunc(entries, func(a, b queueEntry) int { return cmp.Compare(a.token, b.token) })
	return entries
}

// hold takes the trial's lock, which must be free.
func (c *trial) hold(d driver) (holder, queueEntry) {
	c.Helper()
	h, err := d.lock(c.lockPath(), 0)
	c.ok(err)
	entries := c.queue()
	c.equal(len(entries), 1, entries)
	return h, entries[0]
}

// queueUp has a driver wait for the trial's lock, and returns when the queue has the length. The channel
// receives the result of the wait.
func (c *trial) queueUp(d driver, length int) <-chan error {
	c.Helper()
	result := make(chan error, 1)
	go func() {
		_, err := d.lock(c.lockPath(), 0)
		result <- err
	}()
	awaitEqual(c, func() (int, error) { return len(c.queue()), nil }, length)
	return result
}

// addFileTo gives the session of an entry an ephemeral file, and returns its path.
func (c *trial) addFileTo(e queueEntry) string {
	c.Helper()
	file := c.dir + "/online"
	_, err := c.admin.SetEphemeral(c.ctx, file, client.Missing, nil, path.Base(e.session))
	c.ok(err)
	return file
}

// expectTimeToStop checks that the entry's session has ended, and that the entry blocks the queue for another lease.
func (c *trial) expectTimeToStop(e queueEntry) {
	c.Helper()
	c.equal(c.exists(e.session), false, "the session exists")
	var lifetime time.Duration
	c.await("the cluster has given the entry a TTL, or deleted it", func() bool {
		_, lifetime, _ = c.admin.TimeLeft(c.ctx, e.path) // after an error it is 0
		return lifetime > 0 || !c.exists(e.path)
	})
	c.equal(c.file(e.path).Rev, e.token, "the lock has passed on while its holder runs")
	if lifetime < sessionLease {
		c.Fatalf("the holder has %v to stop, and its lease is %v", lifetime, sessionLease)
	}
}

// expectFree checks that the entry goes without the wait of a lease, which is longer than the trial may take.
func (c *trial) expectFree(e queueEntry) {
	c.Helper()
	c.await("the lock is free", func() bool { return !c.exists(e.path) })
}

func (c *trial) expectUntouched(e queueEntry) {
	c.Helper()
	c.equal(c.file(e.path).Rev, e.token, "the entry has changed")
	c.equal(c.exists(e.session), true, "the session has ended")
}

// expectHeld checks that the node refuses the driver's write, and names the lock, the session and the ways out.
func (c *trial) expectHeld(e queueEntry, take func(queueEntry) write) {
	c.Helper()
	err := c.driver.write(take(e))
	c.expect(err, lockHeld)
	for _, part := range []string{c.lockPath(), e.session, "now"} {
		require.Contains(c, err.Error(), part)
	}
	c.expectUntouched(e)
}
