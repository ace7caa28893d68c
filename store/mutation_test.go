package store

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

func TestCheckSets(t *testing.T) {
	var seen []string
	errBad := errors.New("bad")
	check := func(path string, value []byte) error {
		seen = append(seen, fmt.Sprintf("%s=%s", path, value))
		if string(value) == "bad" {
			return errBad
		}
		return nil
	}

	set := func(value string) []byte {
		m, err := EncodeSet("/a", []byte(value), Clobber)
		assert.Equal(t, nil, err)
		return m
	}

	del, _ := EncodeDel("/a", Clobber)
	txn, err := EncodeTxn([]Step{
		{Kind: Check, Path: "/c"},
		{Kind: Set, Path: "/a", Value: []byte("1"), Rev: 300},
		{Kind: Del, Path: "/d"},
		{Kind: Set, Path: "/b", Value: []byte("bad")},
		{Kind: Set, Path: "/e"},
	})

	assert.Equal(t, nil, err)
	for _, c := range []struct {
		mutation []byte
		want     error
		sees     string
	}{
		{set("1"), nil, "/a=1"},
		{set("bad"), errBad, "/a=bad"},
		{txn, &StepError{3, errBad}, "/a=1 /b=bad"},
		{del, nil, ""},
		{EncodeNop(), nil, ""},
		{nil, nil, ""},
		{[]byte{formTxn, 9}, nil, ""},
		{[]byte{formOne}, nil, ""},
		{[]byte{77, 1}, ErrBadMutation, ""},
		{[]byte{formOne, 1, 77, 2, '/', 'a'}, ErrBadMutation, ""},
	} {
		seen = nil
		assert.Equal(t, c.want, CheckSets(c.mutation, check))
		assert.Equal(t, c.sees, strings.Join(seen, " "))
	}
}

func TestCheckRevs(t *testing.T) {
	var seen []int64
	errBad := errors.New("bad")
	check := func(rev int64) error {
		seen = append(seen, rev)
		if rev == 77 {
			return errBad
		}
		return nil
	}

	set, _ := EncodeSet("/a", []byte("1"), 5)
	del, _ := EncodeDel("/a", 77)
	txn, err := EncodeTxn([]Step{
		{Kind: Check, Path: "/c", Rev: 3},
		{Kind: Set, Path: "/a", Value: []byte("1"), Rev: Clobber},
		{Kind: Del, Path: "/d", Rev: 77},
		{Kind: Set, Path: "/e"},
	})

	assert.Equal(t, nil, err)
	compares, err := EncodeTxn([]Step{
		{Kind: Compare, Path: "/c", Of: Created, Is: Equal, Rev: 4},
		{Kind: CompareRange, Path: "/a", Of: Files, Is: Equal, Rev: 77},
		{Kind: DelRange, Path: "/d", Rev: 77},
	})

	assert.Equal(t, nil, err)
	for _, c := range []struct {
		mutation []byte
		want     error
		sees     []int64
	}{
		{compares, &StepError{2, errBad}, []int64{4, 77}},
		{set, nil, []int64{5}}, {del, errBad, []int64{77}}, {txn, &StepError{2, errBad}, []int64{3, Clobber, 77}},
		{EncodeNop(), nil, nil}, {nil, nil, nil}, {[]byte{formTxn, 9}, nil, nil}, {[]byte{formOne}, nil, nil},
	} {
		seen = nil
		assert.Equal(t, c.want, CheckRevs(c.mutation, check))
		assert.Equal(t, c.sees, seen)
	}
}

// TestNewKindIsChecked fails if Apply accepts a kind of record that CheckSets or Claims does not
// know. Such a write could evade the checks of values and the quotas.
func TestNewKindIsChecked(t *testing.T) {
	s, err := New(Config{})
	assert.Equal(t, nil, err)
	accepted := make(map[byte]bool)
	for kind := range 256 {
		for _, args := range [][]byte{nil, {1, 1}, {1, 1, 0, 0}, {0, 0}} { // see Step.recordValue
			one := appendRecord([]byte{formOne, 0}, byte(kind), "/a", nil, args)
			txn := append([]byte{formTxn, byte(len(one) - 1)}, one[1:]...)
			for _, m := range [][]byte{one, txn, requireFormat(one, 1), requireFormat(txn, 1)} {
				if decodeMutation(m).err != nil {
					continue
				}
				accepted[byte(kind)&^kindBits] = true
				assert.Equal(t, nil, CheckSets(m, func(string, []byte) error { return nil }), kind)
				s.Claims(m) // it panics
			}
		}
	}
	assert.Equal(t, len(recordKinds), len(accepted))
}
