package journal

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"testing"

	"github.com/bmizerany/assert"
)

// writeZeros appends zeros to a segment, as they remain when its process is killed.
func writeZeros(path string, r *rand.Rand) {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		return
	}
	defer f.Close()
	f.Write(zeros[:r.IntN(maxZeros+1)])
}

// Readers see each record at once, and no damage, while zeros follow it. They also do so when the
// process was killed. A segment that was closed has none.
func TestAhead(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{Ahead: true})
	sizes, stamps := map[int]bool{}, map[string]bool{}
	for i := 1; i <= 50; i++ {
		put(t, j, i, i+1, 1)
		for _, d := range []string{dir, copyOf(t, dir)} {
			revs, damage, gaps := contents(t, d)
			assert.Equal(t, revisions(i), revs)
			assert.Equal(t, 0, len(damage)+len(gaps))
		}
		sizes[len(mustRead(t, segments(t, dir)[0]))] = true
		stamp, err := new(Disk).Stamp(dir)
		assert.Equal(t, nil, err)
		stamps[stamp] = true
	}
	assert.Equal(t, 1, len(sizes)) // so only the content had to be synced
	assert.Equal(t, 50, len(stamps))

	killed := copyOf(t, dir)
	next := open(t, killed, Config{Ahead: true})
	assert.Equal(t, revision(50), next.Rev())
	put(t, next, 51, 53, 1)
	assert.Equal(t, nil, next.Close())
	revs, damage, gaps := contents(t, killed)
	assert.Equal(t, revisions(52), revs)
	assert.Equal(t, 0, len(damage)+len(gaps))
	n, all := harms(t, killed)
	assert.T(t, n == 0 && len(all) == 0, all)

	assert.Equal(t, nil, j.Close())
	assert.Equal(t, j.size, int64(len(mustRead(t, segments(t, dir)[0]))))
}

// Of a record that was not written to its end, the zeros are a part.
func TestTornRecordBeforeZeros(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{Ahead: true})
	put(t, j, 1, 4, 1)
	path, end := segments(t, dir)[0], int(j.size)
	put(t, j, 4, 5, 1)
	b := mustRead(t, path)
	for _, size := range []int{1, headerLen - 1, headerLen, int(j.size) - end - 1} {
		torn := bytes.Clone(b)
		clear(torn[end+size:])
		mustWrite(t, path, torn)
		revs, damage, _ := contents(t, dir)
		assert.Equal(t, revisions(3), revs)
		assert.T(t, len(damage) == 1 && damage[0].Tail && damage[0].Offset == int64(end), damage)
	}
}

// A larger batch is written without zeros. Further zeros than a journal writes are damage, and so
// are blocks that cannot be read.
func TestZerosThatAreDamage(t *testing.T) {
	dir := t.TempDir()
	j := based(t, dir, Config{Ahead: true})
	r := record(revision(1))
	r.Changes[0].Value = make([]byte, 2*maxZeros)
	assert.Equal(t, nil, j.Append(r))
	assert.Equal(t, nil, j.Commit())
	b := mustRead(t, segments(t, dir)[0])
	assert.Equal(t, j.size, int64(len(b)))

	last := func(src io.ReadSeeker) error {
		sc := newScanner(&blockSkipper{src: src}, "x", 1)
		for {
			if _, _, err := sc.nextFrame(); err != nil {
				return err
			}
		}
	}
	for zeros, damaged := range map[int]bool{0: false, 1: false, maxZeros: false, maxZeros + 1: true} {
		err := last(bytes.NewReader(append(bytes.Clone(b), make([]byte, zeros)...)))
		assert.Equal(t, damaged, isDamage(err))
		assert.Equal(t, !damaged, errors.Is(err, io.EOF))
	}
	block := int64(len(b))/blockBytes + 1
	b = append(b, make([]byte, 2*blockBytes)...)
	assert.T(t, isDamage(last(failing{bytes.NewReader(b), func(at int64) bool { return at/blockBytes >= block }})))
}
