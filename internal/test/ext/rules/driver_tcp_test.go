package rules

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"encoding/json"
	"io"
	"maps"
	"net"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// tcpDriver sends the frames of doc/proto.md. Each request has a connection of its own.
type tcpDriver struct {
	rawDriver
	ctx   context.Context
	login login
}

func newTCPDriver(ctx context.Context, _ *testing.T, l login) driver {
	d := &tcpDriver{ctx: ctx, login: l}
	d.port = d
	return d
}

// readFrame reads a message of the protocol.
func readFrame(r io.Reader, message interface{ UnmarshalVT([]byte) error }) error {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return err
	}
	frame := make([]byte, length)
	if _, err := io.ReadFull(r, frame); err != nil {
		return err
	}
	return message.UnmarshalVT(frame)
}

// send logs in, and sends a request. next returns its responses, and closes the connection after the last one.
func (d *tcpDriver) send(verb proto.Request_Verb, q *proto.Request) (next func() (*proto.Response, error), err error) {
	conn, err := new(net.Dialer).DialContext(d.ctx, "tcp", d.login.Addr)
	if err != nil {
		return nil, err
	}
	context.AfterFunc(d.ctx, func() { conn.Close() })
	read := func() (*proto.Response, error) {
		r := new(proto.Response)
		err := readFrame(conn, r)
		if err == nil && r.ErrCode != nil {
			err = &refusal{cmp.Or(r.GetReason(), r.GetErrCode().String()), r.GetErrDetail()}
		}
		if err != nil || r.GetTag() == q.GetTag() && hasFlag(r, proto.Response_DONE) {
			conn.Close()
		}
		return r, err
	}

	q.Tag, q.Verb = new(int32(2)), &verb
	access := &proto.Request{Tag: new(int32(1)), Verb: new(proto.Request_ACCESS), Value: []byte(d.login.Secret)}
	if _, err = conn.Write(proto.AppendFrame(nil, access)); err != nil {
		return nil, err
	}
	if _, err = read(); err != nil {
		return nil, err
	}
	_, err = conn.Write(proto.AppendFrame(nil, q))
	return read, err
}

func hasFlag(r *proto.Response, flag proto.Response_Flag) bool { return r.GetFlags()&int32(flag) != 0 }

// call sends a request that has one response.
func (d *tcpDriver) call(verb proto.Request_Verb, q *proto.Request) (*proto.Response, error) {
	next, err := d.send(verb, q)
	if err != nil {
		return nil, err
	}
	return next()
}

func (d *tcpDriver) write(w write) error {
	q, first := new(proto.Request), w.Steps[0]
	if w.Now {
		q.Holder = new(proto.Request_STOPPED)
	}
	kinds := map[string]proto.Step_Kind{"check": proto.Step_CHECK, "set": proto.Step_SET, "del": proto.Step_DEL}
	switch w.Form {
	case withTTL:
		w.Steps = []step{first, set("/ctl/link"+first.Path, "for 1h0m0s")}
	case asDir:
		kinds["del"] = proto.Step_DEL_RANGE
	case alone, asSession:
		if first.Rev <= client.Missing { // the verbs of 2011 will do
			q.Path, q.Rev, q.Value = &first.Path, &first.Rev, []byte(first.Value)
			_, err := d.call(map[string]proto.Request_Verb{"set": proto.Request_SET, "del": proto.Request_DEL}[first.Op], q)
			return err
		}
	}
	for _, s := range w.Steps {
		q.Steps = append(q.Steps, &proto.Step{Kind: new(kinds[s.Op]), Path: &s.Path, Rev: &s.Rev, Value: []byte(s.Value)})
	}
	_, err := d.call(proto.Request_COMMIT, q)
	return err
}

func toRawEvent(r *proto.Response) rawEvent {
	return rawEvent{newEvent(hasFlag(r, proto.Response_DEL_EVENT), r.GetPath(), r.GetRev()), r.GetInstance()}
}

// readFiles returns the files that a WALK or a LIST finds.
func (d *tcpDriver) readFiles(verb proto.Request_Verb, q *proto.Request) (files []rawEvent, err error) {
	next, err := d.send(verb, q)
	for err == nil {
		var r *proto.Response
		if r, err = next(); err != nil || hasFlag(r, proto.Response_DONE) {
			break
		}
		files = append(files, toRawEvent(r))
	}
	return files, err
}

func (d *tcpDriver) list(path string) ([]rawEvent, int64, error) {
	now, err := d.call(proto.Request_REV, new(proto.Request))
	if err != nil {
		return nil, 0, err
	}
	files, err := d.readFiles(proto.Request_LIST, &proto.Request{Path: &path, Rev: now.Rev, Instances: new(true)})
	return files, now.GetRev(), err
}

func (d *tcpDriver) follow(path string, from int64) (func() (rawEvent, error), error) {
	next, err := d.send(proto.Request_FOLLOW, &proto.Request{Path: &path, Rev: &from, Instances: new(true)})
	if err == nil {
		_, err = next() // the first response says where the watch begins
	}
	return func() (rawEvent, error) {
		r, err := next()
		return toRawEvent(r), err
	}, err
}

// callAsHolder sends a request of a session's own program.
func (d *tcpDriver) callAsHolder(verb proto.Request_Verb, q *proto.Request) (*proto.Response, error) {
	q.Holder = new(proto.Request_SELF_HOLDS)
	return d.call(verb, q)
}

func (d *tcpDriver) deleteAsHolder(path string) error {
	_, err := d.callAsHolder(proto.Request_DEL, &proto.Request{Path: &path, Rev: new(int64(client.Clobber))})
	return err
}

func (d *tcpDriver) beginSession() (string, error) {
	name := rand.Text()
	_, err := d.callAsHolder(proto.Request_CHECKIN, &proto.Request{Path: &name, Rev: new(int64(0))})
	return name, err
}

func (d *tcpDriver) endOwnSession(name string) error { return d.deleteAsHolder("/ctl/sess/" + name) }

// lock follows the recipe in doc/dev/libraries.md, without its steps for outages.
func (d *tcpDriver) lock(path string, lease time.Duration) (holder, error) {
	if lease != 0 {
		return nil, errUnable
	}
	session, err := d.beginSession()
	if err != nil {
		return nil, err
	}
	entry := path + "/" + session + "-1"
	own, err := d.callAsHolder(proto.Request_ESET,
		&proto.Request{Path: &entry, Rev: new(int64(0)), Value: []byte(session), Session: &session})
	for err == nil {
		var before []rawEvent
		before, err = d.readFiles(proto.Request_WALK, &proto.Request{Path: new(path + "/*"), Place: own.Rev})
		if err != nil || len(before) == 1 && before[0].Path == entry {
			break
		}
		time.Sleep(checkInterval)
	}
	return rawHolder{d, session, func() error { return d.deleteAsHolder(entry) }}, err
}

func (d *tcpDriver) putInstance(path, session string, q proto.Registration) (state proto.RegistrationState, err error) {
	value, err := json.Marshal(q)
	if err != nil {
		return state, err
	}
	r, err := d.call(proto.Request_REGISTER, &proto.Request{Path: &path, Session: &session, Value: value})
	if err == nil {
		err = json.Unmarshal(r.Value, &state)
	}
	return state, err
}

func (d *tcpDriver) drain(q proto.DrainRequest) error {
	value, err := json.Marshal(q)
	if err == nil {
		_, err = d.call(proto.Request_DRAIN, &proto.Request{Value: value})
	}
	return err
}

func (d *tcpDriver) discover(service string) (func() ([]instance, error), error) {
	present, err := d.copyFiles(service + "/*")
	return func() (all []instance, err error) {
		files, err := present()
		maps.DeleteFunc(files, func(_ string, f rawEvent) bool { return f.Instance.GetUnusable() != "" })
		for _, file := range slices.Sorted(maps.Keys(files)) {
			in := files[file].Instance
			isPreferred := func(other rawEvent) bool { return other.Instance.GetRank() < in.GetRank() }
			all = append(all, instance{
				Name: path.Base(file), Address: in.GetAddress(), Host: in.GetHost(), Port: int(in.GetPort()),
				Priority: int(in.GetPriority()), Weight: int(in.GetWeight()), Tags: in.GetTags(),
				Standby: slices.ContainsFunc(slices.Collect(maps.Values(files)), isPreferred),
			})
		}
		return all, err
	}, err
}
