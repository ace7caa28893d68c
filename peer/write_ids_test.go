package peer

import (
	"crypto/rand"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/internal/rights"
	"github.com/ha/doozer/internal/test/kit/virtual"
	"github.com/ha/doozer/peer/internal/handshake"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// wireClient sends requests as they are.
type wireClient struct {
	t     *testing.T
	conn  *proto.Conn
	stamp []byte
}

func dialWire(t *testing.T, r *running, secret string) *wireClient {
	nc, err := virtual.Dialer(t)(t.Context(), "tcp", r.Started.Addr)
	assert.Equal(t, nil, err)
	c := &wireClient{t: t, conn: proto.NewConn(nc, proto.ConnConfig{})}
	t.Cleanup(func() { c.conn.Close() })
	c.stamp = c.ask(&proto.Request{Verb: proto.Request_ACCESS.Enum(), Value: []byte(secret), Stamp: []byte{}}).Stamp
	return c
}

func (c *wireClient) send(req *proto.Request) {
	assert.Equal(c.t, nil, c.conn.Queue(req))
	assert.Equal(c.t, nil, c.conn.Drain())
}

func (c *wireClient) receive() *proto.Response {
	frame, err := handshake.ReadFrame(c.conn)
	assert.Equal(c.t, nil, err)
	resp := new(proto.Response)
	assert.Equal(c.t, nil, resp.UnmarshalVT(frame))
	return resp
}

func (c *wireClient) ask(req *proto.Request) *proto.Response {
	c.send(req)
	return c.receive()
}

func (c *wireClient) newWrite(verb proto.Request_Verb, path, value string, rev int64) *proto.Request {
	return &proto.Request{
		Verb: &verb, Path: &path, Value: []byte(value), Rev: &rev, Id: []byte(rand.Text()), Stamp: c.stamp,
	}
}

func recordedResult(t *testing.T, r *proto.Response) string {
	t.Helper()
	assert.T(t, r.GetRecorded() && len(r.Stamp) > 0, r)
	return fmt.Sprint(r.GetRev(), r.GetAt(), r.ErrCode, r.GetErrDetail())
}

func writesOf(r *running, path string) int64 {
	f, _ := r.Store.View().File(path)
	return f.Writes
}

// Promise: exactly-once-writes
func TestEachKindOfWriteHappensOnce(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes := guardedCluster(t, 3)
		user := setUser(t, nodes[0].enter(t, "rw"), "app", "write /app/**")
		session, err := nodes[0].enter(t, user).NewSession(t.Context())
		assert.Equal(t, nil, err)

		for i, secret := range []string{"rw", user} {
			a, b := dialWire(t, nodes[0], secret), dialWire(t, nodes[1], secret)
			dir := fmt.Sprint("/app/", i)
			ephemeral := a.newWrite(proto.Request_ESET, dir+"/e", "", store.Clobber)
			ephemeral.Session = new(session.Name())
			txn := func() *proto.Request {
				req := a.newWrite(proto.Request_TXN, "", "", 0)
				req.Steps = []*proto.Step{
					{Kind: proto.Step_SET.Enum(), Path: new(dir + "/t"), Rev: new(store.Clobber)},
					{Kind: proto.Step_SET.Enum(), Path: new(dir + "/u"), Rev: new(store.Missing)},
				}
				return req
			}
			writes := []*proto.Request{
				a.newWrite(proto.Request_DEL, dir+"/s", "", store.Clobber),
				a.newWrite(proto.Request_SET, dir+"/s", "", store.Clobber),
				ephemeral,
				txn(),
				txn(),
				a.newWrite(proto.Request_SET, dir+"/s", "", store.Missing),
			}

			var results []string
			for _, req := range writes {
				resume := pauseLoops(t, nodes...) // so that both attempts enter the log
				a.send(req)
				b.send(req)
				time.Sleep(10 * time.Millisecond)
				resume()
				results = append(results, recordedResult(t, a.receive()))
				assert.Equal(t, results[len(results)-1], recordedResult(t, b.receive()))
			}
			assert.T(t, strings.HasSuffix(results[4], "REV_MISMATCHstep 2"), results[4])
			assert.T(t, strings.HasSuffix(results[5], "REV_MISMATCH"), results[5])

			joined := start(t, guardedConfig(t, "rw", "ro")(nodes[0].Started.Addr))
			c := dialWire(t, joined, secret)
			for k, req := range writes {
				assert.Equal(t, results[k], recordedResult(t, c.ask(req)))
			}
			for _, name := range []string{"/s", "/e", "/t"} {
				assert.Equal(t, int64(1), writesOf(joined, dir+name), name)
			}
		}
	})
}

func TestUsersHaveTheirOwnIDs(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := guardedCluster(t, 1)[0]
		admin := r.enter(t, "rw")
		req := dialWire(t, r, "rw").newWrite(proto.Request_SET, "/a", "", store.Clobber)
		for _, name := range []string{"one", "two"} {
			recordedResult(t, dialWire(t, r, setUser(t, admin, name, "write /a")).ask(req))
		}
		assert.Equal(t, int64(2), writesOf(r, "/a"))
	})
}

func TestOnlyAppliedWritesAreRecorded(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := guardedCluster(t, 1)[0]
		admin := r.enter(t, "rw")
		c := dialWire(t, r, setUser(t, admin, "app", "write /other"))
		req := c.newWrite(proto.Request_SET, "/a", "", store.Clobber)
		denied := c.ask(req)
		assert.T(t, denied.Cause() == proto.ReasonDenied && !denied.GetRecorded(), denied)

		setUser(t, admin, "app", "write /a")
		written := recordedResult(t, c.ask(req))
		setUser(t, admin, "app", "write /other")
		assert.Equal(t, written, recordedResult(t, c.ask(req)))

		req = c.newWrite(proto.Request_SET, "/other", "", store.Clobber)
		req.Stamp = []byte{}
		before := r.Store.View().Rev()
		stale := c.ask(req)
		assert.T(t, stale.Cause() == proto.ReasonStaleStamp && !stale.GetRecorded() && len(stale.Stamp) > 0, stale)
		req.Stamp, req.Id = stale.Stamp, []byte("short")
		assert.Equal(t, "the id of a write must have 16 to 64 bytes, not 5", c.ask(req).GetErrDetail())
		assert.Equal(t, before, r.Store.View().Rev())
		assert.Equal(t, 0, len(dialWire(t, r, "wrong").stamp))
	})
}

func TestWriteKeepsItsIDWhenNodeDecidesAgain(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := guardedCluster(t, 1)[0]
		user := dialWire(t, r, setUser(t, r.enter(t, "rw"), "app", "write /a"))
		resume := pauseLoops(t, r)
		go r.node.WriteChecked(t.Context(), mustSet(t, rights.FilePath("app"), hashedSecret()+"\nwrite /*"))
		time.Sleep(10 * time.Millisecond)
		req := user.newWrite(proto.Request_SET, "/a", "", store.Clobber)
		user.send(req)
		time.Sleep(10 * time.Millisecond)
		resume()
		assert.Equal(t, recordedResult(t, user.receive()), recordedResult(t, user.ask(req)))
		assert.Equal(t, "step 1: rev mismatch", r.file(ctl.Err)) // the check of the user's file
		assert.Equal(t, int64(1), writesOf(r, "/a"))
	})
}

func TestWriteKeepsItsIDWhenMembersAddChecks(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		r := guardedCluster(t, 1)[0]
		assert.T(t, r.node.members.IsGuarded(mustSet(t, ctl.Lease, "30s")))
		c := dialWire(t, r, "rw")
		req := c.newWrite(proto.Request_SET, ctl.Lease, "30s", store.Clobber)
		assert.Equal(t, recordedResult(t, c.ask(req)), recordedResult(t, c.ask(req)))
	})
}

// The client is pinned, and so sends no ids, like those of 2011.
//
// A node that has forwarded a write gives it to another member if the first one fails.
func TestForwardedWritesSurviveTheirTarget(t *testing.T) {
	virtual.Run(t, func(t *testing.T) {
		nodes, processes := startOnHosts(t, 4)
		follower, network := nodes[3], virtual.Network(t)
		c := dialFrom(t, processes[3], follower)
		for round := range 6 { // each member in turn applies writes, and cannot answer
			network.Cut(processes[round%3].Host(), processes[3].Host())
			began := time.Now()
			var writing sync.WaitGroup
			for i := range 5 {
				writing.Go(func() {
					path := fmt.Sprintf("/a/%d-%d", round, i)
					rev, err := c.Set(t.Context(), path, client.Clobber, nil)
					if f, _ := follower.Store.View().File(path); err != nil || f.Rev != rev || f.Writes != 1 {
						t.Errorf("a write returned %d, %v; its file is %+v", rev, err, f)
					}
				})
			}
			writing.Wait()
			assert.T(t, time.Since(began) < time.Second, time.Since(began))
			network.Reconnect()
			time.Sleep(5 * time.Second)
		}
	})
}
