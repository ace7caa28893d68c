package journal

import (
	"errors"
	"io"
	"syscall"
)

// blockBytes is the size of a disk block. The reader skips one block after a read error, two after the
// next error in a row, and so on. The skips grow because each failed read may take the disk a long time.
const blockBytes = 4096

// filler stands for a byte that cannot be read. It is not zero, because zeros at the end of a segment
// count as padding, not as damage.
const filler = 0xff

// blockSkipper continues reading after a disk error. It returns filler for the unreadable bytes. Filler
// is not a valid frame, so it is reported as damage.
type blockSkipper struct {
	src    io.ReadSeeker
	fill   int64 // the number of filler bytes that Read still has to return
	stride int64 // the length of the last skip; 0 if something was read since
	upTo   int64 // the offset at which the last skip ends
}

// explain marks d as caused by a read error if it begins before the end of the last skipped range.
func (s *blockSkipper) explain(d *Damage) {
	if d.Offset < s.upTo {
		d.unread, d.What = true, "the disk reports a read error"
	}
}

func (s *blockSkipper) Read(b []byte) (int, error) {
	if s.fill == 0 {
		n, err := s.src.Read(b)
		if n > 0 {
			s.stride = 0
		}
		if n > 0 || !errors.Is(err, syscall.EIO) {
			return n, err
		}
		if err := s.skipBlock(); err != nil {
			return 0, err
		}
	}

	n := int(min(s.fill, int64(len(b))))
	for i := range b[:n] {
		b[i] = filler
	}
	s.fill -= int64(n)
	return n, nil
}

// skipBlock skips the unreadable part. It returns io.EOF at the end of the file.
func (s *blockSkipper) skipBlock() error {
	at, err := s.src.Seek(0, io.SeekCurrent)
	if err != nil {
		return err
	}

	end, err := s.src.Seek(0, io.SeekEnd)
	if err != nil {
		return err
	}

	s.stride += blockBytes
	s.fill = min(s.stride-at%blockBytes, end-at)
	if s.fill <= 0 {
		return io.EOF
	}
	s.upTo = at + s.fill
	_, err = s.src.Seek(s.upTo, io.SeekStart)
	return err
}
