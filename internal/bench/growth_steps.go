package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"math"
	"net"
	"net/http"
	"path"
	"regexp"
	"strings"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/prototext"
	protobuf "google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/ha/doozer/proto"
)

// agedStep is one request to an agedCluster. Its texts may have the placeholders of agedCluster.namesAt,
// and {kept}.
type agedStep struct {
	// name is a verb, as in "GET", or a method and a URL, as in "GET /v1/walk?limit=1", or a method of
	// gRPC, as in "/etcdserverpb.KV/Range".
	name    string
	request string // the body of an HTTP request; otherwise the message, in protobuf's text format
	want    string // the answer has to contain this text. An endless stream is closed after it

	keep *regexp.Regexp // searches the answer; later steps get its group as {kept}. May be nil
}

// refusal begins agedStep.want if the answer has to be an error.
const refusal = "refused: "

// label returns the step's name for the table, without the parameters and the path of a file.
func (s agedStep) label() string {
	if strings.HasPrefix(s.name, "/") {
		return path.Base(s.name)
	}
	return routeInURL.FindString(s.name)
}

// routeInURL finds a verb, or the method and the route of an HTTP request.
var routeInURL = regexp.MustCompile(`^\w+( (/v1)?/[\w.-]*)?`)

// agedCall is one repetition of a row.
type agedCall struct {
	*agedCluster
	from  *agedLogin
	names []string // placeholders, each followed by its text
}

// do sends a request, and checks its answer.
func (c *agedCall) do(ctx context.Context, s agedStep) error {
	fill := strings.NewReplacer(c.names...).Replace
	want, isRefused := strings.CutPrefix(fill(s.want), refusal)
	s.name, s.request, s.want = fill(s.name), fill(s.request), want
	send := c.sendVerb
	if strings.HasPrefix(s.name, "/") {
		send = c.callEtcd
	} else if strings.Contains(s.name, " ") {
		send = c.sendHTTP
	}

	answer, err := send(ctx, s)
	switch {
	case isRefused && err != nil && strings.Contains(err.Error(), want):
		return nil
	case err != nil:
		return err
	case isRefused || !bytes.Contains(answer, []byte(want)):
		return fmt.Errorf("%w: %.200q instead of %q", errWrong, answer, want)
	}
	if s.keep != nil {
		found := s.keep.FindSubmatch(answer)
		if found == nil {
			return fmt.Errorf("%w: %.200q does not match %s", errWrong, answer, s.keep)
		}
		c.names = append(c.names, "{kept}", string(found[1]))
	}
	return nil
}

// verbConn is a connection for single requests, without a client library.
type verbConn struct {
	net.Conn
	in  *bufio.Reader
	tag int32 // the tag of the latest request
}

// dialVerbs returns a connection to the first node, which is closed with the cluster.
func (c *agedCluster) dialVerbs(ctx context.Context, l login) (*verbConn, error) {
	f, err := l.dialFrames(ctx, c.addrs[0])
	if err != nil {
		return nil, err
	}
	c.clients = append(c.clients, f)
	return &verbConn{Conn: f, in: bufio.NewReaderSize(f, 64<<10)}, f.SetDeadline(time.Time{})
}

// sendVerb returns the first response that has the wanted text. It reads all responses, except those of a
// WATCH. A CANCEL cancels the request before it.
func (c *agedCall) sendVerb(ctx context.Context, s agedStep) (answer []byte, err error) {
	conn, q := c.from.verbs, new(proto.Request)
	if err := prototext.Unmarshal([]byte("verb: "+s.name+" "+s.request), q); err != nil {
		return nil, err
	}
	if q.GetVerb() == proto.Request_CANCEL {
		q.OtherTag = new(conn.tag)
	}
	conn.tag++
	q.Tag = &conn.tag
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	if _, err := conn.Write(proto.AppendFrame(nil, q)); err != nil {
		return nil, err
	}

	for msg := []byte(nil); ; {
		var a proto.Answer
		if msg, err = conn.readFrame(msg); err == nil {
			err = a.Decode(msg)
		}
		switch {
		case err != nil:
			return nil, err
		case a.Tag != conn.tag: // a late response to a WATCH
			continue
		case a.Failed:
			return nil, fmt.Errorf("%v %s", a.ErrCode, a.Detail)
		case answer == nil && bytes.Contains(msg, []byte(s.want)):
			answer = bytes.Clone(msg)
		}
		isLast := a.Flags&int32(proto.Response_VALID|proto.Response_DONE) != int32(proto.Response_VALID)
		if isLast || answer != nil && q.GetVerb() == proto.Request_WATCH {
			return answer, nil
		}
	}
}

// readFrame returns the next message. It reuses buf.
func (c *verbConn) readFrame(buf []byte) ([]byte, error) {
	var size [4]byte
	if _, err := io.ReadFull(c.in, size[:]); err != nil {
		return nil, err
	}
	buf = append(buf[:0], make([]byte, binary.BigEndian.Uint32(size[:]))...)
	_, err := io.ReadFull(c.in, buf)
	return buf, err
}

// sendHTTP returns the body of the answer, or of a stream of events the line with the wanted text.
func (c *agedCall) sendHTTP(ctx context.Context, s agedStep) ([]byte, error) {
	method, target, _ := strings.Cut(s.name, " ")
	r, err := http.NewRequestWithContext(ctx, method, c.cluster.URLs()[0]+target, strings.NewReader(s.request))
	if err != nil {
		return nil, err
	}
	r.Header.Set("Content-Type", "application/json")
	if user, secret, isUser := strings.Cut(c.from.Secret, ":"); isUser {
		r.SetBasicAuth(user, secret)
	} else {
		r.SetBasicAuth("", c.from.Secret)
	}
	got, err := c.cluster.HTTPClient().Do(r)
	if err != nil {
		return nil, err
	}
	defer got.Body.Close()

	if strings.HasPrefix(got.Header.Get("Content-Type"), "text/event-stream") {
		for lines := bufio.NewReader(got.Body); ; {
			if line, err := lines.ReadBytes('\n'); err != nil || bytes.Contains(line, []byte(s.want)) {
				return line, err
			}
		}
	}
	body, err := io.ReadAll(got.Body)
	if got.StatusCode >= http.StatusMultipleChoices {
		return nil, fmt.Errorf("%s: %s", got.Status, body)
	}
	return body, err
}

// callEtcd returns the first message that has the wanted text: in protobuf's text format if the step
// keeps a part of it, and otherwise as it was sent.
func (c *agedCall) callEtcd(ctx context.Context, s agedStep) ([]byte, error) {
	method, q, a, err := newMessages(s.name)
	if err == nil {
		err = prototext.Unmarshal([]byte(s.request), q)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	kind := &grpc.StreamDesc{ServerStreams: method.IsStreamingServer(), ClientStreams: method.IsStreamingClient()}
	stream, err := c.from.etcd.ActiveConnection().NewStream(ctx, kind, s.name, grpc.MaxCallRecvMsgSize(math.MaxInt32))
	if err != nil {
		return nil, err
	}
	if err := stream.SendMsg(q); err != nil && !errors.Is(err, io.EOF) { // after EOF, RecvMsg has the error
		return nil, err
	}

	encode := protobuf.Marshal
	if s.keep != nil {
		encode = prototext.Marshal
	}
	for {
		if err := stream.RecvMsg(a); err != nil {
			return nil, fmt.Errorf("%v: %w", status.Code(err), err)
		}
		if answer, err := encode(a); err != nil || !kind.ServerStreams || bytes.Contains(answer, []byte(s.want)) {
			return answer, err
		}
	}
}

// newMessages returns a method of gRPC, with an empty request and an empty response.
func newMessages(name string) (method protoreflect.MethodDescriptor, q, a protobuf.Message, err error) {
	found, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(name[1:], "/", ".")))
	method, ok := found.(protoreflect.MethodDescriptor)
	if !ok {
		return nil, nil, nil, errors.Join(fmt.Errorf("%s is no method", name), err)
	}
	in, inErr := protoregistry.GlobalTypes.FindMessageByName(method.Input().FullName())
	out, outErr := protoregistry.GlobalTypes.FindMessageByName(method.Output().FullName())
	if err := errors.Join(inErr, outErr); err != nil {
		return nil, nil, nil, err
	}
	return method, in.New().Interface(), out.New().Interface(), nil
}
