package fields

import (
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/bmizerany/assert"
	"google.golang.org/protobuf/encoding/protowire"
)

// message returns a message with fields of all wire types.
func message() []byte {
	b := protowire.AppendVarint(protowire.AppendTag(nil, 1, protowire.VarintType), 7)
	b = protowire.AppendString(protowire.AppendTag(b, 2, protowire.BytesType), "short")
	b = protowire.AppendVarint(protowire.AppendTag(b, 3, protowire.VarintType), math.MaxUint64)
	b = protowire.AppendFixed64(protowire.AppendTag(b, 4, protowire.Fixed64Type), 1)
	b = protowire.AppendTag(protowire.AppendTag(b, 5, protowire.StartGroupType), 5, protowire.EndGroupType)
	b = protowire.AppendString(protowire.AppendTag(b, 101, protowire.BytesType), strings.Repeat("long", 50))
	return protowire.AppendString(protowire.AppendTag(b, protowire.MaxValidNumber, protowire.BytesType), "")
}

func TestReader(t *testing.T) {
	var got []string
	r := Read(message())
	for r.Next() {
		switch r.Number {
		case 1, 3:
			got = append(got, fmt.Sprint(r.Number, " ", r.Varint()))
		case 2, 101:
			got = append(got, fmt.Sprint(r.Number, " ", len(r.Bytes())))
		}
	}
	assert.Equal(t, nil, r.Err())
	assert.Equal(t, []string{"1 7", "2 5", "3 18446744073709551615", "101 200"}, got)
}

func TestReaderRefuses(t *testing.T) {
	for want, b := range map[string][]byte{
		"field 1: wrong wire type":                    {1<<3 | 2, 0},
		"field 2: wrong wire type":                    {2 << 3, 0},
		"field 1: unexpected EOF":                     {1 << 3},
		"field 2: unexpected EOF":                     {2<<3 | 2, 2, 'a'},
		"field 0: unexpected EOF":                     {2<<3 | 2, 0, 0x80},
		"field 0: protobuf field number out of range": {0, 0},
		"field 9: enough":                             {9 << 3, 0, 1 << 3, 1},
	} {
		r := Read(b)
		for r.Next() {
			switch r.Number {
			case 1:
				assert.Equal(t, uint64(0), r.Varint())
			case 2:
				assert.Equal(t, 0, len(r.Bytes()))
			case 9:
				r.Fail(fmt.Errorf("enough"))
			}
		}
		assert.T(t, r.Err() != nil && r.Err().Error() == want, r.Err(), want)
	}
}

// The path for short fields and the one for all fields read the same.
func FuzzReader(f *testing.F) {
	f.Add(message())
	f.Add([]byte{1<<3 | 2, 5, 'a'})
	f.Fuzz(func(t *testing.T, b []byte) {
		short, long := Read(b), Read(b)
		for short.Next() {
			assert.T(t, long.nextLong())
			assert.Equal(t, fmt.Sprint(long), fmt.Sprint(short))
		}
		if short.Err() != nil {
			assert.T(t, !long.nextLong())
			assert.Equal(t, long.Err().Error(), short.Err().Error())
		}
	})
}
