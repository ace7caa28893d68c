package main

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"time"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/proto"
)

// The loads write and read these files.
const (
	files    = 1000
	filesDir = "/bench"
)

func filePath(file int) string { return fmt.Sprintf("%s/f%06d", filesDir, file) }

// fileValue returns the value of a file: 64 bytes that begin with its number.
func fileValue(file int) []byte { return fmt.Appendf(nil, "%06d%058d", file, 0) }

// frames is a connection that needs no client library. It reads all that has arrived, and writes as
// many new requests at once. So most of the processor time is the system's.
type frames struct{ net.Conn }

// Tags have two bytes, and tagAt is where they are in a frame, after its length and the field's
// number.
const (
	firstTag = 128
	tagAt    = 4 + 1
)

// request is a request for a file, encoded once. Only its tag changes.
type request struct {
	path         string
	frame, value []byte
}

// encodeRequests returns a request for each file.
func encodeRequests(k kind) (all []request) {
	for file := range files {
		value := fileValue(file)
		path := filePath(file)
		q := &proto.Request{Tag: new(int32(firstTag)), Verb: proto.Request_GET.Enum(), Path: &path}
		if k == writes {
			q.Verb, q.Value, q.Rev = proto.Request_SET.Enum(), value, new(int64(client.Clobber))
		}
		all = append(all, request{path, proto.AppendFrame(nil, q), value})
	}
	return all
}

// sent is a request that is outstanding. Its tag is its index, and firstTag.
type sent struct {
	at   time.Time
	file int
}

func (f frames) keepBusy(_ context.Context, s *share) error {
	f.SetDeadline(s.end.Add(answerTime))
	open := make([]sent, s.outstanding)
	var out []byte
	send := func(i int, now time.Time) {
		open[i] = sent{now, s.nextFile()}
		at, tag := len(out)+tagAt, firstTag+i
		out = append(out, s.requests[open[i].file].frame...)
		out[at], out[at+1] = byte(tag)|0x80, byte(tag>>7)
	}
	for i := range open {
		send(i, time.Now())
	}

	in, have := make([]byte, 64<<10), 0
	for waiting := len(open); waiting > 0; {
		if len(out) > 0 {
			if _, err := f.Write(out); err != nil {
				return err
			}
		}
		out = out[:0]
		n, err := f.Read(in[have:])
		if err != nil {
			return fmt.Errorf("%d requests were not answered: %w", waiting, err)
		}

		now, rest := time.Now(), in[:have+n]
		for {
			var msg []byte
			if msg, rest, err = proto.NextFrame(rest, len(in)/2); err != nil {
				return err
			}
			if msg == nil {
				break
			}

			i, err := s.checkAnswer(msg, open)
			if err != nil {
				return err
			}

			s.recordAnswer(open[i].at, now)
			if now.Before(s.end) {
				send(i, now)
			} else {
				open[i].file = -1
				waiting--
			}
		}
		have = copy(in, rest)
	}
	return nil
}

// checkAnswer checks the answer to one of the open requests, and returns the index of that.
func (s *share) checkAnswer(msg []byte, open []sent) (int, error) {
	if len(msg) < 3 {
		return 0, fmt.Errorf("%w: %q", errWrong, msg)
	}
	i := int(msg[1]&0x7f) | int(msg[2])<<7 - firstTag
	if i < 0 || i >= len(open) || open[i].file < 0 {
		return 0, fmt.Errorf("%w: to tag %d, which is not outstanding", errWrong, i+firstTag)
	}
	file := open[i].file
	want := s.requests[file]

	var a proto.Answer
	if err := a.Decode(msg); err != nil {
		return 0, err
	}
	done := a.Flags == int32(proto.Response_VALID|proto.Response_DONE) && a.Rev > 0
	switch {
	case a.Failed:
		return 0, fmt.Errorf("%v %s", a.ErrCode, a.Detail)
	case !done, s.kind == reads && !bytes.Equal(a.Value, want.value):
		return 0, fmt.Errorf("%w: %+v for file %d", errWrong, a, file)
	}
	return i, nil
}
