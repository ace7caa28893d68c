package journal

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"slices"
)

// A frame is a header of 16 bytes and a message:
//
//	"dzj"  kind  length(4, big endian)  checksum(4)  checksum(4)  message
//
// The first checksum (CRC-32C) covers the position of the frame, the kind and the length. The
// second one continues it over the message. So a frame that was copied elsewhere is invalid, for
// example if a user stores a journal in the store. After damage, a search for the next valid header
// finds the next frame.
const (
	frameMark = "dzj"
	headerLen = 16
	// maxMessage is the size limit of a message in bytes. It is large because one record lists every file
	// of a deleted range.
	maxMessage = 1 << 30
)

// The kinds of a frame.
const (
	kindHead   = 'h'
	kindRecord = 'r'
	kindFile   = 'f'
	kindFoot   = 'e'
)

// place is the position of a frame.
type place struct {
	seq    int64 // the segment's number; 0: a snapshot
	offset int64 // the offset of the frame's first byte in its file
}

// message is implemented by all generated messages.
type message interface {
	SizeVT() int
	MarshalToSizedBufferVT(b []byte) (int, error)
}

// appendFrame appends the frame of m, which will be at p.
func appendFrame(dst []byte, p place, kind byte, m message) []byte {
	n := m.SizeVT()
	if n > maxMessage {
		panic(fmt.Sprintf("journal: a message of %d bytes", n)) // a bug: Append checks the size
	}

	at := len(dst)
	end := at + headerLen + n
	dst = slices.Grow(dst, headerLen+n+len(sumBuffer{}))[:end]
	if wrote, err := m.MarshalToSizedBufferVT(dst[at+headerLen:]); err != nil || wrote != n {
		panic(fmt.Sprintf("journal: a message of %d bytes was encoded as %d: %v", n, wrote, err))
	}

	header := dst[at : at+headerLen]
	copy(header, frameMark)
	header[3] = kind
	binary.BigEndian.PutUint32(header[4:], uint32(n))
	sum := (*sumBuffer)(dst[end:cap(dst)]).headerSum(p, header)
	binary.BigEndian.PutUint32(header[8:], sum)
	binary.BigEndian.PutUint32(header[12:], messageSum(sum, dst[at+headerLen:]))
	return dst
}

// frameLen returns the length of the frame at p with that header. ok is false if the header is
// invalid.
func (b *sumBuffer) frameLen(p place, header []byte) (n int, ok bool) {
	size := binary.BigEndian.Uint32(header[4:])
	ok = string(header[:3]) == frameMark && size <= maxMessage &&
		binary.BigEndian.Uint32(header[8:]) == b.headerSum(p, header)
	return headerLen + int(size), ok
}

// messageIntact reports whether the message of a frame is intact. The caller must have checked the
// header.
func messageIntact(frame []byte) bool {
	sum := binary.BigEndian.Uint32(frame[8:])
	return binary.BigEndian.Uint32(frame[12:]) == messageSum(sum, frame[headerLen:])
}

// sumBuffer is memory for the bytes that the checksum of a header covers. Package crc32 would move
// a local variable to the heap.
type sumBuffer [16 + 5]byte

func (b *sumBuffer) headerSum(p place, header []byte) uint32 {
	binary.BigEndian.PutUint64(b[:], uint64(p.seq))
	binary.BigEndian.PutUint64(b[8:], uint64(p.offset))
	copy(b[16:], header[3:8])
	return messageSum(0, b[:])
}

func messageSum(sum uint32, b []byte) uint32 {
	return crc32.Update(sum, crc32.MakeTable(crc32.Castagnoli), b) // the library creates the table once
}

// scanner reads the frames of one file, and skips damaged parts. Its memory grows with the bytes
// that exist, never with a length in a header.
type scanner struct {
	r    io.Reader
	path string // the file's path, for error messages
	seq  int64
	at   int64 // the offset of buf[head]
	buf  []byte
	head int
	eof  bool
	sums sumBuffer
	last source // the message that nextFrame returned last, and its location

	skims   bool          // skip the checksums of messages, so damaged ones may be returned
	skipper *blockSkipper // the blockSkipper underneath r, or nil
	reread  int64         // the offset from which frameAt last read again
}

const readBytes = 64 << 10

func newScanner(r io.Reader, path string, seq int64) *scanner {
	return &scanner{r: r, path: path, seq: seq}
}

// scanFile returns a scanner that continues after read errors, and reports the unreadable parts as
// damage.
func scanFile(f io.ReadSeeker, path string, seq int64, p Progress) *scanner {
	skipper := &blockSkipper{src: f}
	return &scanner{r: p.Reader(skipper), path: path, seq: seq, skipper: skipper}
}

// nextFrame returns the kind and the message of the next frame. The message is valid until the next
// call. For bytes that are not a valid frame it returns one *Damage, and continues after them. At the
// end it returns io.EOF.
func (s *scanner) nextFrame() (kind byte, msg []byte, err error) {
	frame, size, why, err := s.readFrame()
	switch {
	case err != nil:
		return 0, nil, err
	case frame != nil:
		s.last = source{frame[headerLen:], s.path, s.at + headerLen}
		s.skip(len(frame))
		return frame[3], frame[headerLen:], nil
	case why == "":
		return 0, nil, io.EOF
	}

	if ended, err := s.atZeros(); ended || err != nil {
		return 0, nil, cmp.Or(err, io.EOF)
	}
	d := &Damage{Path: s.path, Offset: s.at, What: why}
	if d.Tail, err = s.skipDamage(size); err != nil {
		return 0, nil, err
	}
	d.Len = s.at - d.Offset
	if s.skipper != nil {
		s.skipper.explain(d)
	}
	if s.wasWrittenMeanwhile(d) {
		return s.frameAt(d.Offset)
	}
	return 0, nil, d
}

// wasWrittenMeanwhile reports whether an intact frame is now where a segment seemed damaged. That
// happens if the reader buffered the zero padding at the segment's end, and the writer then overwrote
// the padding with records.
func (s *scanner) wasWrittenMeanwhile(d *Damage) bool {
	if s.seq == 0 || s.skipper == nil || d.Tail || d.unread || d.Offset <= s.reread {
		return false
	}
	f, ok := s.skipper.src.(io.ReaderAt)
	if !ok {
		return false
	}
	again := scanner{r: io.NewSectionReader(f, d.Offset, d.Len), seq: s.seq, at: d.Offset}
	frame, _, _, _ := again.readFrame() // after an error, the damage is reported as it was found
	return frame != nil
}

// frameAt seeks back to offset, and returns the frame there as nextFrame does.
func (s *scanner) frameAt(offset int64) (kind byte, msg []byte, err error) {
	_, err = s.skipper.src.Seek(offset, io.SeekStart)
	if err != nil {
		return 0, nil, fmt.Errorf("%s: offset %d: %w", s.path, offset, err)
	}
	*s.skipper = blockSkipper{src: s.skipper.src}
	s.at, s.reread, s.buf, s.head, s.eof = offset, offset, s.buf[:0], 0, false
	return s.nextFrame()
}

// atZeros reports whether the rest of a segment is only the zero padding that segmentFile writes after
// the content.
func (s *scanner) atZeros() (bool, error) {
	if s.seq == 0 || s.head < len(s.buf) && s.buf[s.head] != 0 {
		return false, nil
	}
	rest, err := s.peek(maxZeros + 1)
	return len(rest) <= maxZeros && bytes.Equal(rest, zeros[:min(len(rest), maxZeros)]), err
}

// readFrame returns the intact frame at this position. If there is none it returns nil and the
// reason, which is "" at the end of the file. If only the header is intact, size is the length of
// the frame.
func (s *scanner) readFrame() (frame []byte, size int, why string, err error) {
	b, err := s.peek(headerLen)
	switch {
	case err != nil:
		return nil, 0, "", err
	case len(b) == 0:
		return nil, 0, "", nil
	case len(b) < headerLen:
		return nil, 0, "not a whole frame", nil
	}

	n, ok := s.sums.frameLen(place{s.seq, s.at}, b)
	if !ok {
		return nil, 0, "no frame begins here", nil
	}
	if b, err = s.peek(n); err != nil {
		return nil, 0, "", err
	}

	switch {
	case len(b) < n:
		return nil, len(b), "not a whole frame", nil
	case !s.skims && !messageIntact(b):
		return nil, n, "the checksum is wrong", nil
	}
	return b, n, "", nil
}

// skipDamage moves to the next intact frame, or to the end of the file. In that case tail is true.
// size is the length of the damaged frame at this position, or 0.
func (s *scanner) skipDamage(size int) (tail bool, err error) {
	for {
		if size == 0 {
			if size, err = s.findMark(); err != nil {
				return false, err
			}
		}
		s.skip(size)
		frame, next, why, err := s.readFrame()
		if err != nil || frame != nil {
			return false, err
		}
		if why == "" {
			return true, nil
		}
		size = next
	}
}

// findMark returns the distance to the next frameMark, at least one byte. If there is none in the
// buffer, it returns the distance to the first position where one might begin with bytes that have
// not been read yet.
func (s *scanner) findMark() (int, error) {
	b, err := s.peek(readBytes)
	if err != nil {
		return 0, err
	}
	if i := bytes.Index(b[1:], []byte(frameMark)); i >= 0 {
		return 1 + i, nil
	}
	if s.eof {
		return len(b), nil
	}
	return max(1, len(b)-len(frameMark)+1), nil
}

// peek returns the next n bytes without consuming them. At the end of the file it returns fewer.
func (s *scanner) peek(n int) ([]byte, error) {
	for len(s.buf)-s.head < n && !s.eof {
		if err := s.fill(); err != nil {
			return nil, err
		}
	}
	b := s.buf[s.head:]
	return b[:min(n, len(b))], nil
}

// fill reads more bytes into the buffer. The first reads are small, since many readers want only the
// file's head.
func (s *scanner) fill() error {
	size := int(min(readBytes, blockBytes+s.at+int64(len(s.buf)-s.head)))
	if s.head > 0 && (s.head == len(s.buf) || cap(s.buf)-len(s.buf) < size) {
		s.buf = s.buf[:copy(s.buf, s.buf[s.head:])]
		s.head = 0
	}

	s.buf = slices.Grow(s.buf, size)
	n, err := s.r.Read(s.buf[len(s.buf) : len(s.buf)+size])
	s.buf = s.buf[:len(s.buf)+n]
	if errors.Is(err, io.EOF) {
		s.eof = true
		return nil
	}
	if err != nil {
		return fmt.Errorf("%s: offset %d: %w", s.path, s.at+int64(len(s.buf)-s.head), err)
	}
	return nil
}

// frameDamage returns the error for the latest frame, whose checksums are right, but whose message
// is invalid.
func (s *scanner) frameDamage(msg []byte, why error) error {
	size := headerLen + int64(len(msg))
	return &Damage{Path: s.path, Offset: s.at - size, Len: size, What: why.Error()}
}

func (s *scanner) skip(n int) {
	s.head += n
	s.at += int64(n)
}
