package main

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/internal/sys/netenv"
	"github.com/ha/doozer/internal/test/kit/memnet"
	"github.com/ha/doozer/proto"
)

// listenIn serves every connection with a function, in the network of a context.
func listenIn(ctx context.Context, t *testing.T, serve func(net.Conn)) *system {
	t.Helper()
	l, err := netenv.Listen(ctx, "127.0.0.1:0")
	assert.Equal(t, nil, err)
	t.Cleanup(func() { l.Close() })
	go func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			go serve(c)
		}
	}()
	return &system{addrs: []string{l.Addr().String()}}
}

// acknowledge returns a server that answers each write some times.
func acknowledge(times int) func(net.Conn) {
	return func(c net.Conn) {
		defer c.Close()
		done := int32(proto.Response_VALID | proto.Response_DONE)
		for frame := encodeRequests(writes)[0].frame; ; { // all have the same length
			if _, err := io.ReadFull(c, frame); err != nil {
				return
			}
			tag, _ := binary.Uvarint(frame[tagAt:])
			answer := proto.AppendFrame(nil, &proto.Response{Tag: new(int32(tag)), Flags: &done, Rev: new(int64(1))})
			c.Write(bytes.Repeat(answer, times))
		}
	}
}

// The load counts the answers to all its requests, which are a multiple of those outstanding at the
// start.
func TestFrames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx := netenv.With(t.Context(), new(memnet.Network))
		l := load{
			on: listenIn(ctx, t, acknowledge(1)), kind: writes, level: level{300, 7},
			warm: time.Millisecond, time: 10 * time.Millisecond, traced: true,
		}
		got, err := l.measure(ctx)
		assert.Equal(t, nil, err)
		assert.Tf(t, got.rate > 0, "the rate is %v, want more than 0", got.rate)
		assert.T(t, got.answers >= 300 && got.p50 <= got.p99, got.answers, got.rate)
		answers := 0
		for _, times := range got.times {
			answers += len(times)
		}
		assert.Equal(t, got.answers, answers)
	})
}

func TestFramesFail(t *testing.T) { synctest.Test(t, testFramesFail) }

func testFramesFail(t *testing.T) {
	ctx := netenv.With(t.Context(), new(memnet.Network))
	for name, serve := range map[string]func(net.Conn){
		"closed": func(c net.Conn) { c.Close() },
		"other frames": func(c net.Conn) {
			for {
				if _, err := c.Read(make([]byte, 1<<16)); err != nil {
					return
				}
				c.Write([]byte{0, 0, 0, 4, 8, 128, 1, 9})
			}
		},
		"an answer too many": acknowledge(2),
	} {
		l := load{on: listenIn(ctx, t, serve), kind: writes, level: level{1, 1}, time: time.Minute}
		_, err := l.measure(ctx)
		assert.NotEqual(t, nil, err, name)
	}

	ctx, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
	defer cancel()
	l := load{on: listenIn(ctx, t, func(net.Conn) {}), kind: writes, level: level{1, 1}, time: time.Hour}
	_, err := l.measure(ctx)
	assert.T(t, errors.Is(err, context.DeadlineExceeded), err)
}

// Answers of a node are checked: the flags, the revision, and the value of a read.
func TestCheckAnswer(t *testing.T) {
	done, tag, rev := int32(proto.Response_VALID|proto.Response_DONE), int32(firstTag+1), int64(5)
	wrong := "wrong"
	for _, c := range []struct {
		name string
		kind kind
		resp *proto.Response
		ok   bool
	}{
		{"a write", writes, &proto.Response{Flags: &done, Rev: &rev}, true},
		{"a read", reads, &proto.Response{Flags: &done, Rev: &rev, Value: fileValue(7)}, true},
		{"another file", reads, &proto.Response{Flags: &done, Rev: &rev, Value: fileValue(8)}, false},
		{"no revision", writes, &proto.Response{Flags: &done}, false},
		{"an error", writes, &proto.Response{ErrCode: proto.Response_OTHER.Enum(), ErrDetail: &wrong}, false},
	} {
		c.resp.Tag = &tag
		s := &share{load: &load{on: new(system), kind: c.kind, requests: encodeRequests(c.kind)}}
		frame := proto.AppendFrame(nil, c.resp)
		i, err := s.checkAnswer(frame[4:], []sent{{file: 3}, {file: 7}})
		assert.Equal(t, c.ok, err == nil, c.name, err)
		if c.ok {
			assert.Equal(t, 1, i)
		}
		_, err = s.checkAnswer(frame[4:], []sent{{file: 7}}) // a tag that is not outstanding
		assert.NotEqual(t, nil, err)
	}
}

// fakeClient answers after a millisecond, as a function says.
type fakeClient struct {
	libraryClient
	answer func(ctx context.Context, n int32, value []byte) error
	n      atomic.Int32
}

func (f *fakeClient) set(ctx context.Context, _ string, value []byte) error {
	time.Sleep(time.Millisecond)
	return f.answer(ctx, f.n.Add(1), value)
}

func (f *fakeClient) Close() error { return nil }

func fakeLoad(answer func(context.Context, int32, []byte) error) load {
	f := &fakeClient{answer: answer}
	on := &system{addrs: []string{""}, dial: func(context.Context, string) (libraryClient, error) { return f, nil }}
	return load{
		on: on, kind: writes, level: level{6, 3},
		warm: 100 * time.Millisecond, time: time.Second, traced: true,
	}
}

func TestLibrary(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		got, err := fakeLoad(func(context.Context, int32, []byte) error { return nil }).measure(t.Context())
		assert.Equal(t, nil, err)
		assert.Equal(t, 6000.0, got.rate)
		assert.Equal(t, 6600, got.answers)
		assert.T(t, got.p50 > 990 && got.p50 < 1010, got.p50)
	})
}

// An error ends a load, unless that has patience. A wrong answer always does.
func TestLibraryFails(t *testing.T) {
	failed := errors.New("failed")
	for _, c := range []struct {
		err      error
		patience time.Duration
		ends     bool
	}{{failed, 0, true}, {failed, time.Second, false}, {errWrong, time.Second, true}} {
		synctest.Test(t, func(t *testing.T) {
			l := fakeLoad(func(_ context.Context, n int32, _ []byte) error {
				if n == 50 {
					return c.err
				}
				return nil
			})
			l.patience = c.patience
			_, err := l.measure(t.Context())
			assert.Equal(t, c.ends, errors.Is(err, c.err), c)
		})
	}
}

// A client that gets no answer for a while has a pause, and the others have none.
func TestLongestPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		l := fakeLoad(func(ctx context.Context, n int32, _ []byte) error {
			if n == 300 {
				<-ctx.Done()
			}
			return ctx.Err()
		})
		l.conns, l.patience = 6, 200*time.Millisecond
		got, err := l.measure(t.Context())
		assert.Equal(t, nil, err)
		assert.Equal(t, 203*time.Millisecond, got.longestPause(begun, begun.Add(time.Second)).Round(time.Millisecond))
		assert.Equal(t, time.Millisecond, got.longestPause(begun.Add(500*time.Millisecond), begun.Add(time.Second)))
		assert.Equal(t, time.Second, got.longestPause(begun.Add(time.Hour), begun.Add(time.Hour+time.Second)))
	})
}

// Writes go on until there are enough and the last journal has a snapshot, but not without limit.
func TestSustain(t *testing.T) {
	for _, c := range []struct{ snapshotAfter, want int }{{1, 2}, {3, 3}, {1000, longestRounds}} {
		synctest.Test(t, func(t *testing.T) {
			const rate = 1000 // of each outstanding write
			l := fakeLoad(func(context.Context, int32, []byte) error { return nil })
			l.traced, l.warm, l.level = false, 0, level{collectedWrites / rate / 2, 1}
			if c.want == longestRounds {
				l.level = lone
			}
			loads := -1
			got, seen, err := l.sustain(t.Context(), func() ([]int64, error) {
				loads++
				return []int64{int64(loads), int64(loads / c.snapshotAfter)}, nil
			})
			assert.Equal(t, nil, err)
			assert.Equal(t, c.want, loads)
			assert.Equal(t, c.want < longestRounds, seen)
			assert.Equal(t, c.want*l.outstanding*rate, got.answers)
			assert.Equal(t, float64(l.outstanding*(rate-1)), got.rate) // the last answers come too late
		})
	}
}
