// Package wire encodes and decodes what nodes send each other in large numbers: the messages of
// consensus, and the files of snapshots. It does so without the intermediate objects of the
// generated code. The format is in proto/peer.proto.
package wire

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/bits"
	"slices"

	"github.com/ha/doozer/consensus"
	"github.com/ha/doozer/internal/sys/fields"
)

// The limits of a frame between nodes. A sender begins a new frame at splitBytes, so that a
// heartbeat never waits behind megabytes. The limits for a receiver bound the memory that one frame
// can take.
const (
	splitBytes    = 128 << 10 // only a single message can make a frame longer
	SplitMessages = 2048
	MaxMessages   = 2 * SplitMessages
	maxIDs        = 64 // limit on the node ids in one message
)

// IDLen is the length of a node's id in bytes: 80 bits in base32.
const IDLen = 16

// Frame holds consensus messages and the sender's status (News), and encodes them as proto.Frame does.
type Frame struct {
	msgs []consensus.Message
	news News
	size int // encoded size in bytes
}

// News is the sender's status that a frame carries next to the consensus messages: the progress of its
// journal, its number of clients, and its clocks.
type News struct {
	Saved   int64 // the sender's journal has saved up to this revision; 0: not reported
	Awaits  bool  // clients of the sender are waiting for reports of Saved
	Clients int64 // the number of the sender's clients, plus 1; 0: not reported
	Clocks  Clocks
}

// Clocks holds a request for a node's clock readings, or the answer to one. proto.Frame describes the
// fields.
type Clocks struct{ Asks, Answers, Wall, Time int64 }

// firstClockField is the protobuf field number of the first value of Clocks.values. The other values
// have the following numbers.
const firstClockField = 12

func (c *Clocks) values() [4]*int64 { return [...]*int64{&c.Asks, &c.Answers, &c.Wall, &c.Time} }

// AddNews adds news to a frame that has none.
func (f *Frame) AddNews(n News) {
	f.news = n
	if n.Saved != 0 {
		f.size += 1 + uvarintSize(uint64(n.Saved))
	}
	if n.Awaits {
		f.size += 2
	}
	if n.Clients != 0 {
		f.size += 1 + uvarintSize(uint64(n.Clients))
	}
	if n.Clocks != (Clocks{}) {
		for _, v := range f.news.Clocks.values() {
			if *v != 0 {
				f.size += 1 + uvarintSize(uint64(*v))
			}
		}
	}
}

// NextFrame returns a frame with as many of the first messages as fit, and the rest.
func NextFrame(msgs []consensus.Message) (f Frame, rest []consensus.Message) {
	n := 0
	for n < len(msgs) && n < SplitMessages {
		size := msgSize(&msgs[n])
		size += 1 + uvarintSize(uint64(size))
		if n > 0 && f.size+size > splitBytes {
			break
		}
		f.size += size
		n++
	}
	f.msgs = msgs[:n]
	return f, msgs[n:]
}

// SizeVT returns the encoded size. With MarshalToSizedBufferVT it implements proto.Marshaler.
func (f *Frame) SizeVT() int { return f.size }

// MarshalToSizedBufferVT writes the frame at the end of b, from its last byte to its first. So each
// length is computed once.
func (f *Frame) MarshalToSizedBufferVT(b []byte) (int, error) {
	w := backward{b: b, at: len(b)}
	if f.news.Clocks != (Clocks{}) {
		values := f.news.Clocks.values()
		for i, v := range slices.Backward(values[:]) {
			w.writeNumber(firstClockField+byte(i), *v)
		}
	}
	w.writeNumber(4, f.news.Clients)
	if f.news.Awaits {
		w.writeNumber(3, 1)
	}
	w.writeNumber(2, f.news.Saved)
	for i := len(f.msgs) - 1; i >= 0; i-- {
		end := w.at
		w.writeMessage(&f.msgs[i])
		w.writeUvarint(uint64(end - w.at))
		w.writeByte(1<<3 | 2)
	}
	return len(b) - w.at, nil
}

func uvarintSize(v uint64) int { return (bits.Len64(v|1) + 6) / 7 }

// msgSize returns the length of an encoded message.
func msgSize(msg *consensus.Message) int {
	n := 0
	for _, v := range [...]int64{int64(msg.Kind), msg.Lo, msg.Hi - msg.Lo, msg.Round, msg.VRound, msg.Num} {
		if v != 0 {
			n += 1 + uvarintSize(uint64(v))
		}
	}

	if len(msg.Value) > 0 {
		n += 1 + uvarintSize(uint64(len(msg.Value))) + len(msg.Value)
	}
	for _, id := range msg.IDs {
		n += 1 + uvarintSize(uint64(len(id))) + len(id)
	}

	if msg.Flag {
		n += 2
	}
	return n
}

// backward fills b from the end to the front. b[at:] is already written.
type backward struct {
	b  []byte
	at int
}

func (w *backward) writeByte(c byte) {
	w.at--
	w.b[w.at] = c
}

func (w *backward) writeUvarint(v uint64) {
	w.at -= uvarintSize(v)
	binary.PutUvarint(w.b[w.at:], v)
}

func (w *backward) writeNumber(field byte, v int64) {
	if v != 0 {
		w.writeUvarint(uint64(v))
		w.writeByte(field << 3)
	}
}

// writeMessage writes the fields, the last one first.
func (w *backward) writeMessage(msg *consensus.Message) {
	if msg.Flag {
		w.writeByte(1)
		w.writeByte(9 << 3)
	}

	for i := len(msg.IDs) - 1; i >= 0; i-- {
		w.at -= copy(w.b[w.at-len(msg.IDs[i]):], msg.IDs[i])
		w.writeUvarint(uint64(len(msg.IDs[i])))
		w.writeByte(8<<3 | 2)
	}

	if len(msg.Value) > 0 {
		w.at -= copy(w.b[w.at-len(msg.Value):], msg.Value)
		w.writeUvarint(uint64(len(msg.Value)))
		w.writeByte(7<<3 | 2)
	}

	w.writeNumber(6, msg.Num)
	w.writeNumber(5, msg.VRound)
	w.writeNumber(4, msg.Round)
	w.writeNumber(3, msg.Hi-msg.Lo)
	w.writeNumber(2, msg.Lo)
	w.writeNumber(1, int64(msg.Kind))
}

var (
	errTooMany   = errors.New("too many elements")
	errTooLong   = errors.New("node id too long")
	errBadNumber = errors.New("a number in a peer message is out of range")
)

// DecodeFrame appends the messages of a frame to msgs. It copies each value once, and keeps nothing
// else of b.
func DecodeFrame(b []byte, msgs []consensus.Message) (_ []consensus.Message, news News, _ error) {
	r := fields.Read(b)
	for count := 0; r.Next(); {
		switch r.Number {
		case 1:
			if count++; count > MaxMessages {
				return msgs, News{}, fmt.Errorf("frame: messages: %w", errTooMany)
			}
			msgs = append(msgs, consensus.Message{})
			if err := decodeMsg(r.Bytes(), &msgs[len(msgs)-1]); err != nil {
				return msgs, News{}, fmt.Errorf("message: %w", err)
			}
		case 2:
			news.Saved = int64(r.Varint())
		case 3:
			news.Awaits = r.Varint() != 0
		case 4:
			news.Clients = int64(r.Varint())
		case firstClockField, firstClockField + 1, firstClockField + 2, firstClockField + 3:
			*news.Clocks.values()[r.Number-firstClockField] = int64(r.Varint())
		}
	}

	if err := r.Err(); err != nil {
		return msgs, News{}, fmt.Errorf("frame: %w", err)
	}
	return msgs, news, nil
}

// decodeMsg decodes a message into msg, which is zero.
func decodeMsg(b []byte, msg *consensus.Message) error {
	var span int64
	r := fields.Read(b)
	for r.Next() {
		switch r.Number {
		case 1:
			kind := r.Varint()
			if msg.Kind = consensus.Kind(kind); uint64(msg.Kind) != kind {
				r.Fail(errBadNumber)
			}
		case 2:
			msg.Lo = int64(r.Varint())
		case 3:
			span = int64(r.Varint())
		case 4:
			msg.Round = int64(r.Varint())
		case 5:
			msg.VRound = int64(r.Varint())
		case 6:
			msg.Num = int64(r.Varint())
		case 7:
			msg.Value = append([]byte(nil), r.Bytes()...)
		case 8:
			id := r.Bytes()
			if len(msg.IDs) >= maxIDs {
				r.Fail(errTooMany)
			} else if len(id) > IDLen {
				r.Fail(errTooLong)
			}
			msg.IDs = append(msg.IDs, string(id))
		case 9:
			msg.Flag = r.Varint() != 0
		}
	}
	msg.Hi = msg.Lo + span
	return r.Err()
}
