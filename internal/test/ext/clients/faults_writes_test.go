package clients

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/ha/doozer/client"
)

// ownValue is the value of the call "set".
const ownValue = "mine"

// writeCases returns the cases in which a write is applied, and its answer is lost.
func writeCases() []faultCase {
	type steps = []faultStep
	writesOnce := func(loss func(io.WriteCloser), result string) steps {
		return steps{call("get", "old"), loseAnswer(loss), changesOnce(call("set", result))}
	}
	return []faultCase{
		{name: "lost answer/silence", steps: writesOnce(staySilent, "written")},
		{name: "lost answer/closed connection", steps: writesOnce(hangUp, "written")},
		{name: "lost answer/proxy", httpOnly: true, steps: writesOnce(sendBadGateway, "written")},
		{name: "lost answer/no stamp", httpOnly: true, steps: append(steps{hideStamps}, writesOnce(hangUp, "unknown")...)},
		{name: "lost answer/refused resend", lease: shortLease, ownUser: true, timeout: 15 * time.Second, steps: steps{
			call("get", "old"), loseAnswer(hangUp), blockResends(true),
			during(call("set", "unknown"), awaitFiles("value", ownValue), deleteUser, blockResends(false))}},
	}
}

// writeFaults are the faults of relays that concern the call "set".
type writeFaults struct {
	loss          atomic.Pointer[func(toClient io.WriteCloser)] // replaces the answer to the next attempt
	blocksResends atomic.Bool                                   // other attempts lose their connections
	hidesStamps   atomic.Bool
}

// filter passes each write to a function.
type filter struct {
	net.Conn
	write func([]byte)
}

func (f filter) Write(p []byte) (int, error) {
	f.write(p)
	return len(p), nil
}

// wrap applies the faults to both directions of a connection. Their readers notice failed writes.
func (f *writeFaults) wrap(client, node net.Conn) (toClient, toNode net.Conn) {
	var loss atomic.Pointer[func(io.WriteCloser)]
	toClient = filter{client, func(p []byte) {
		if lose := loss.Load(); lose != nil {
			(*lose)(client)
			return
		}
		if f.hidesStamps.Load() {
			p = bytes.ReplaceAll(p, []byte("Doozer-Stamp:"), []byte("Hidden-Stamp:"))
		}
		_, _ = client.Write(p)
	}}
	toNode = filter{node, func(p []byte) {
		if bytes.Contains(p, []byte(ownValue)) {
			if lose := f.loss.Swap(nil); lose != nil {
				loss.Store(lose)
			} else if f.blocksResends.Load() {
				node.Close()
			}
		}
		_, _ = node.Write(p)
	}}
	return toClient, toNode
}

func staySilent(io.WriteCloser) {}

func hangUp(toClient io.WriteCloser) { toClient.Close() }

func sendBadGateway(toClient io.WriteCloser) {
	_, _ = io.WriteString(toClient, "HTTP/1.1 502 Bad Gateway\r\nContent-Length: 0\r\nConnection: close\r\n\r\n")
	toClient.Close()
}

func loseAnswer(loss func(io.WriteCloser)) faultStep {
	return func(tr *trial) error {
		tr.relays.writes.loss.Store(&loss)
		return nil
	}
}

func blockResends(blocks bool) faultStep {
	return func(tr *trial) error {
		tr.relays.writes.blocksResends.Store(blocks)
		return nil
	}
}

func hideStamps(tr *trial) error {
	tr.relays.writes.hidesStamps.Store(true)
	return nil
}

// changesOnce checks that a step loses an answer, and adds one change to the history of the file.
func changesOnce(step faultStep) faultStep {
	return func(tr *trial) error {
		f, err := tr.file(tr.dir + "value")
		if err = errors.Join(err, step(tr), writeValue(tr)); err != nil {
			return err
		}
		var values []string
		for rev := f.Rev; !slices.Contains(values, "new"); {
			change, err := tr.admin.Wait(tr.ctx, f.Path, rev+1)
			if err != nil {
				return err
			}
			rev, values = change.Rev, append(values, string(change.Value))
		}
		return errors.Join(
			unless(tr.relays.writes.loss.Load() == nil, "no answer was lost"),
			unless(slices.Equal(values, []string{ownValue, "new"}), "%w: the file became %q", errWrongResult, values))
	}
}

// setValue does the call "set".
func (d *goDriver) setValue() (string, error) {
	ctx, cancel := context.WithTimeout(d.ctx, cmp.Or(d.timeout, time.Minute))
	defer cancel()
	_, err := d.db.Set(ctx, d.dir+"value", client.Clobber, []byte(ownValue))
	if errors.Is(err, client.ErrOutcomeUnknown) {
		return "unknown", nil
	}
	return "written", err
}
