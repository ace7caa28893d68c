package store

import (
	"strconv"
	"testing"

	"github.com/bmizerany/assert"
)

// A mutation that needs a format has the same result in a tree without it as any unknown mutation,
// whatever it contains. The released nodes do not know these mutations.
func TestFormatInTree(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	at := int64(0)
	apply := func(m []byte, err error) error {
		assert.Equal(t, nil, err)
		at++
		return s.Apply([]Entry{{at, m}}, at, nil)[0]
	}
	number := func(text string) { assert.Equal(t, nil, apply(EncodeSet("/ctl/format", []byte(text), Clobber))) }
	broken := append(appendFormat(nil, 1), formOne, 0, kindSet, 3, '/', '/', 'a')
	for _, text := range []string{"", "0 next 1", "0", "-1", "1\n"} {
		number(text)
		assert.Equal(t, 0, s.View().Format(), text)
		assert.Equal(t, ErrBadMutation, apply(EncodeSet("/a:b", nil, Clobber)))
		assert.Equal(t, ErrBadMutation, apply(broken, nil))
		reason, _ := s.View().Get("/ctl/err")
		assert.Equal(t, "bad mutation", string(reason))
	}
	number("1")
	assert.Equal(t, 1, s.View().Format())
	assert.Equal(t, nil, apply(EncodeSet("/a:b", []byte("x"), Missing)))
	assert.Equal(t, ErrBadPath, apply(broken, nil))
	assert.Equal(t, ErrRevMismatch, apply(EncodeDel("/a:b", Missing)))
	value, _ := s.View().Get("/a:b")
	assert.Equal(t, "x", string(value))

	// The number of a mutation is higher than this release knows, but no higher than that of the
	// tree. The members refuse a node before that can happen.
	number(strconv.Itoa(Format + 1))
	plain, _ := EncodeSet("/c", nil, Clobber)
	assert.Equal(t, ErrBadMutation, apply(requireFormat(plain, Format+1), nil))
}

// requireFormat returns a mutation that does the same, and needs at least that format.
func requireFormat(mutation []byte, format int) []byte {
	had, plain, _ := cutFormat(mutation)
	return append(appendFormat(nil, max(had, format)), plain...)
}

func TestFormatOf(t *testing.T) {
	plain, _ := EncodeSet("/a", []byte("x"), 5)
	named, _ := EncodeSet("/a:b", []byte("x"), 5)
	assert.Equal(t, 0, FormatOf(plain))
	assert.Equal(t, 1, FormatOf(named))
	assert.Equal(t, named, requireFormat(named, 1))
	assert.Equal(t, 300, FormatOf(requireFormat(named, 300)))
	want, _ := DecodeSteps(plain)
	got, err := DecodeSteps(requireFormat(plain, 1))
	assert.Equal(t, nil, err)
	assert.Equal(t, want, got)
}
