package extremes

import (
	"bufio"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"time"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// request has the fields of a TCP request.
type request = proto.Request

// verbs has the generator of each verb.
var verbs = map[string]struct {
	kind Kind
	fill func(*Source, *request)
}{
	"GET":    {Ordinary, func(s *Source, q *request) { readAt(s, q, s.Path()) }},
	"STAT":   {Ordinary, func(s *Source, q *request) { readAt(s, q, OneOf(s, s.Path(), s.Directory())) }},
	"GETDIR": {Ordinary, func(s *Source, q *request) { readAt(s, q, s.Directory()); selectPart(s, q) }},
	"WALK":   {Rich, walk},
	"LIST":   {Rich, func(s *Source, q *request) { walk(s, q); q.Instances = sometimes(s, 2, true) }},
	"REV": {Ordinary, func(s *Source, q *request) {
		readAt(s, q, s.Directory())
		q.Time = sometimes(s, 4, time.Now().UnixMilli()-int64(s.Number()))
	}},

	"WAIT": {Ordinary, func(s *Source, q *request) {
		q.Path, q.Rev, q.Place = new(s.Glob()), new(s.Rev()), sometimes(s, 4, s.Rev())
	}},
	"WATCH": {Rich, watch},
	"FOLLOW": {Rich, func(s *Source, q *request) {
		watch(s, q)
		q.Limit, q.Instances = sometimes(s, 4, int32(1)), sometimes(s, 2, true)
	}},

	"SET":  {Filling, set},
	"ESET": {Ordinary, func(s *Source, q *request) { set(s, q); q.Session = new(s.Session()) }},
	"DEL": {Ordinary, func(s *Source, q *request) {
		q.Path, q.Rev = new(s.Path()), new(condition(s))
		describeWrite(s, q)
	}},
	"TXN": {Filling, transaction},
	"COMMIT": {Filling, func(s *Source, q *request) {
		transaction(s, q)
		q.Holder = sometimes(s, 2, OneOf(s, proto.Request_SELF_HOLDS, proto.Request_RUNS, proto.Request_STOPPED))
	}},
	"CHECKIN": {Ordinary, func(s *Source, q *request) {
		q.Path, q.Rev = new(s.NewSession()), new(int64(0))
		if s.OneIn(3) {
			q.Path, q.Rev = new(s.Session()), new(int64(-1))
		}
	}},
	"NOP": {Ordinary, func(*Source, *request) {}},

	"ACCESS": {Ordinary, func(s *Source, q *request) {
		q.Value = []byte(OneOf(s, User+":"+Secret, User+":"+s.Text(64<<10)))
	}},
	"CANCEL": {Refused, func(s *Source, q *request) { q.OtherTag = new(int32(s.Number())) }},
	"SELF":   {Ordinary, func(s *Source, q *request) { q.Journal = sometimes(s, 2, s.Text(64)) }},
	"STATUS": {Ordinary, func(*Source, *request) {}},
	"LOG": {Ordinary, func(s *Source, q *request) {
		f := proto.LogFilter{Detail: OneOf(s, 0, s.Amount(proto.MaxLogDetail)), Pauses: s.OneIn(2), Clients: s.OneIn(2)}
		f.User, f.To, f.Skip = OneOf(s, "", "", s.Text(64<<10)), OneOf(s, 0, s.Rev()), OneOf(s, 0, s.Number())
		q.Path, q.Value = new(s.Glob()), toJSON(f)
	}},
	"EXPOSURE": {Ordinary, func(s *Source, q *request) {
		var list []map[string]string
		s.Repeat(100, func() { list = append(list, map[string]string{"from": s.Path(), "to": s.Path()}) })
		q.Path, q.Value = new(s.Directory()), toJSON(list)
	}},
	"REGISTER": {Ordinary, func(s *Source, q *request) {
		q.Path, q.Session = new(s.Path()), new(s.Session())
		q.Value = toJSON(proto.Registration{
			Value: []byte(s.Text(64 << 10)), Check: OneOf(s, proto.CheckPassing, proto.CheckWarning, proto.CheckFailing),
			Output: s.Text(2000),
			Since:  OneOf(s, 0, s.Rev()), Take: OneOf(s, proto.TakeAny, proto.TakeFree, proto.TakeAbandoned),
			Keep: s.OneIn(8), DryRun: s.OneIn(8),
		})
	}},
	"DRAIN": {Ordinary, func(s *Source, q *request) {
		d := proto.DrainRequest{
			Host: OneOf(s, "", "h1", s.Text(300)), End: s.OneIn(2), Reason: s.Text(800), TTLMS: OneOf(s, 0, 1000, s.Rev()),
			Force: s.OneIn(2), New: s.OneIn(2), DryRun: s.OneIn(4),
		}
		s.Repeat(100, func() { d.Paths = append(d.Paths, s.Path()) })
		q.Value = toJSON(d)
	}},
	"WATCHERS": {Ordinary, func(s *Source, q *request) {
		query := proto.WatchersQuery{Rev: OneOf(s, 0, s.Rev()), AskMs: OneOf[int64](s, 0, 100), GoneMs: int64(s.Number())}
		s.Repeat(proto.MaxWatchersPaths, func() { query.Paths = append(query.Paths, OneOf(s, s.Path(), s.Directory())) })
		q.Value, _ = query.MarshalVT() // This cannot fail, since the message has no required field.
	}},
	"REPORT": {Refused, func(s *Source, q *request) { // A valid report has no response, so this one lacks its number.
		report := proto.MirrorReport{Checked: s.Rev(), Rejection: s.Text(64 << 10)}
		q.OtherTag = new(int32(s.Number()))
		q.Value, _ = report.MarshalVT() // as above
	}},
	"PROGRESS": {Ordinary, func(s *Source, q *request) {
		s.Repeat(1024, func() { q.Value = binary.AppendUvarint(q.Value, uint64(s.Number())) })
	}},
	"CLIENTS": {Refused, func(*Source, *request) {}},
	"RULES":   {Ordinary, func(*Source, *request) {}},
	"SAVED":   {Refused, func(s *Source, q *request) { q.Rev, q.Value = new(s.Rev()), []byte(s.Text(64)) }},
	"PEER":    {Refused, func(s *Source, q *request) { q.Value = s.Value() }},
}

func watch(s *Source, q *request) {
	q.Path, q.Rev, q.Until = new(s.Glob()), sometimes(s, 4, s.Rev()), sometimes(s, 8, s.Rev())
	q.Previous = sometimes(s, 4, true)
	q.Program, q.Mirror = sometimes(s, 2, s.Text(2*proto.MaxProgram)), sometimes(s, 2, s.WriteID())
}

// sometimes returns the value of an optional field for one in n shapes, and otherwise nil.
func sometimes[T any](s *Source, n int, value T) *T {
	if s.OneIn(n) {
		return &value
	}
	return nil
}

func toJSON(v any) []byte {
	data, _ := json.Marshal(v) // The values are maps, lists and plain structs, so this cannot fail.
	return data
}

// readAt sets the fields that all reads have.
func readAt(s *Source, q *request, path string) {
	q.Path, q.Rev, q.Past = &path, sometimes(s, 6, s.Rev()), sometimes(s, 8, true)
	q.Local, q.Full = sometimes(s, 4, true), sometimes(s, 4, true)
}

func selectPart(s *Source, q *request) {
	q.Offset = sometimes(s, 8, int32(OneOf(s, s.Number(), math.MaxInt32)))
	q.Limit = sometimes(s, 8, int32(OneOf(s, 1, 1000, math.MaxInt32)))
}

func walk(s *Source, q *request) {
	readAt(s, q, OneOf(s, Dir+"/**", Dir+"/**", s.Glob()))
	selectPart(s, q)
	q.Place = sometimes(s, 16, OneOf(s, 0, s.Rev()))
	if s.OneIn(2) {
		count, files := proto.Page_COUNT, proto.Page_FILES|proto.Page_VALUES
		parts := OneOf(s, count, count, files, count|files, count|proto.Page_SOME_READABLE, files|proto.Page_ALL_READABLE)
		q.Page = &proto.Page{From: new(s.Bound()), To: sometimes(s, 2, s.Bound()), Parts: new(int32(parts))}
		q.Page.After, q.Page.Owner = sometimes(s, 4, s.Path()), sometimes(s, 16, s.Session())
	}
}

// condition returns the revision that a write compares with its file's.
func condition(s *Source) int64 {
	if s.OneIn(6) {
		return OneOf(s, store.Missing, s.Rev())
	}
	return store.Clobber
}

func set(s *Source, q *request) {
	q.Path, q.Value, q.Rev = new(s.Path()), s.Value(), new(condition(s))
	describeWrite(s, q)
}

// describeWrite sets the fields that all writes have. tcpConn.Send adds the stamp for an id.
func describeWrite(s *Source, q *request) {
	if s.OneIn(2) {
		q.Reason = []byte(s.Text(client.MaxReason))
	}
	if s.OneIn(8) {
		q.Id = []byte(s.WriteID())
	}
	q.Durable = sometimes(s, 32, true)
}

func transaction(s *Source, q *request) {
	q.Steps = steps(s)
	if s.OneIn(8) {
		q.CommandTag = []byte(s.Text(20))
	}
	describeWrite(s, q)
}

// steps returns a move, or one or two runs of similar steps.
func steps(s *Source) (list []*proto.Step) {
	if s.OneIn(2) {
		from, to, value := s.Move()
		return []*proto.Step{
			{Kind: proto.Step_DEL.Enum(), Path: &from, Rev: new(store.Clobber)},
			{Kind: proto.Step_SET.Enum(), Path: &to, Rev: new(store.Clobber), Value: value},
		}
	}
	for range OneOf(s, 1, 1, 1, 2) {
		s.Repeat(store.MaxSteps, func() { list = append(list, step(s)) })
	}
	return list
}

func step(s *Source) *proto.Step {
	kind := OneOf(s, proto.Step_SET, proto.Step_SET, proto.Step_SET, proto.Step_SET_PERSISTENT, proto.Step_DEL,
		proto.Step_CHECK, proto.Step_COMPARE, proto.Step_COMPARE_RANGE, proto.Step_DEL_RANGE)
	st := &proto.Step{Kind: &kind, Path: new(s.Path()), Rev: new(condition(s))}
	switch kind {
	case proto.Step_SET, proto.Step_SET_PERSISTENT:
		st.Value = s.Value()
		if s.OneIn(4) {
			st.Note = []byte(s.Text(900))
		}
	case proto.Step_COMPARE_RANGE, proto.Step_DEL_RANGE:
		st.Path, st.From, st.To = new(s.Directory()), new(s.Bound()), new(s.Bound())
	}
	if kind == proto.Step_COMPARE || kind == proto.Step_COMPARE_RANGE {
		st.Of, st.Rev = new(proto.Step_Property(1+s.shape.IntN(5))), new(s.Rev())
		st.Is = new(int32(OneOf(s, proto.Step_LESS|proto.Step_GREATER, proto.Step_LESS|proto.Step_EQUAL, proto.Step_EQUAL)))
		if st.GetOf() == proto.Step_VALUE {
			st.Rev, st.Value = nil, s.Value()
		}
	}
	return st
}

// Verbs returns a call for each TCP verb. Their connections go to all nodes in turn.
func (c *Cluster) Verbs() (calls []Call) {
	dialed := 0
	dial := func(answers *Answers) (Conn, error) {
		dialed++
		return c.dialTCP(c.Nodes[dialed%len(c.Nodes)].Addr, User, answers)
	}
	for _, name := range slices.Sorted(maps.Keys(verbs)) {
		calls = append(calls, Call{name, verbs[name].kind, dial})
	}
	return calls
}

// tcpConn is a connection on which a user has logged in.
type tcpConn struct {
	net.Conn
	tag   int32
	stamp []byte
}

func (c *Cluster) dialTCP(addr, user string, answers *Answers) (*tcpConn, error) {
	nc, err := c.Dial(addr)
	if err != nil {
		return nil, err
	}
	conn := &tcpConn{Conn: nc}
	if err := conn.logIn(user); err != nil {
		return nil, errors.Join(err, nc.Close())
	}
	if answers != nil {
		go readFrames(nc, answers)
	}
	return conn, nil
}

func (c *tcpConn) logIn(user string) error {
	_, err := c.write(&request{Verb: proto.Request_ACCESS.Enum(), Value: []byte(user + ":" + Secret), Stamp: []byte{}})
	if err != nil {
		return err
	}
	r, err := readResponse(c)
	if err == nil && r.ErrCode != nil {
		err = errors.New(r.GetErrDetail())
	}
	c.stamp = r.GetStamp()
	return err
}

// Send implements Conn.
func (c *tcpConn) Send(verb string, s *Source) (int, error) {
	q := &request{Verb: new(proto.Request_Verb(proto.Request_Verb_value[verb]))}
	verbs[verb].fill(s, q)
	if q.Id != nil {
		q.Stamp = c.stamp
	}
	return c.write(q)
}

func (c *tcpConn) write(q *request) (int, error) {
	c.tag++
	q.Tag = &c.tag
	frame := binary.BigEndian.AppendUint32(make([]byte, 0, 4+q.SizeVT()), uint32(q.SizeVT()))
	frame = frame[:cap(frame)]
	if _, err := q.MarshalToSizedBufferVT(frame[4:]); err != nil {
		return 0, err
	}
	return Write(c.Conn, frame)
}

// readFrames reads responses until the connection ends.
func readFrames(nc net.Conn, answers *Answers) {
	in, isAmid := bufio.NewReader(answers.Pace(nc)), false
	for {
		if _, err := in.Peek(1); err != nil {
			answers.noteClosed(err, isAmid)
			return
		}
		r, err := skimResponse(in)
		if err != nil {
			answers.noteClosed(err, true)
			return
		}
		answers.Note(!r.isError, r.bytes)
		if r.isError {
			answers.noteRefusal(r.detail, isAmid)
		}
		if isAmid = !r.isError && r.flags&uint64(proto.Response_DONE) == 0; !isAmid {
			answers.ended.Add(1)
		}
	}
}

// skimmed is the part of a response that the test needs.
type skimmed struct {
	bytes   int
	flags   uint64
	isError bool
	detail  string
}

// The numbers of the fields in skimmed.
const flagsField, errCodeField, errDetailField = 2, 100, 101

// skimResponse reads a response without keeping its value, so that the heap shows the memory of the node.
func skimResponse(in *bufio.Reader) (r skimmed, err error) {
	length, err := in.Peek(4)
	if err != nil {
		return r, err
	}
	r.bytes = 4 + int(binary.BigEndian.Uint32(length))
	left := r.bytes
	skip := func(n int) {
		if left -= n; err == nil {
			_, err = in.Discard(n)
		}
	}
	for skip(4); left > 0 && err == nil; {
		var head []byte
		if head, err = in.Peek(min(left, 256)); err != nil {
			break
		}
		// Each field is a varint, or begins with its length.
		field, kind, tagBytes := protowire.ConsumeTag(head)
		value, valueBytes := protowire.ConsumeVarint(head[max(tagBytes, 0):])
		if tagBytes < 0 || valueBytes < 0 || kind != protowire.VarintType && kind != protowire.BytesType {
			panic(fmt.Sprintf("a response has the field %x, which the test cannot skip", head))
		}
		switch content := head[tagBytes+valueBytes:]; field {
		case flagsField:
			r.flags = value
		case errCodeField:
			r.isError, r.detail = true, cmp.Or(r.detail, proto.Response_Err(value).String())
		case errDetailField:
			r.detail = string(content[:min(len(content), int(value))])
		}
		if skip(tagBytes + valueBytes); kind == protowire.BytesType {
			skip(int(value))
		}
	}
	return r, err
}

func readResponse(in io.Reader) (*proto.Response, error) {
	var length [4]byte
	if _, err := io.ReadFull(in, length[:]); err != nil {
		return nil, err
	}
	frame, r := make([]byte, binary.BigEndian.Uint32(length[:])), new(proto.Response)
	if _, err := io.ReadFull(in, frame); err != nil {
		return nil, err
	}
	return r, r.UnmarshalVT(frame)
}
