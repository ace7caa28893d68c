package store

import (
	"encoding/binary"

	"github.com/ha/doozer/internal/ctl"
)

// A mutation with something that format 0 lacks names the format that it needs, a number. The tree has a
// format, too, in the file ctl.Format. If that is lower, the mutation fails, and in the same way on nodes
// that do not know the format. So the log alone decides how a mutation is applied. A stored tree can have any
// format, and a running node has the highest: see peer/internal/bootstrap/format.go.
//
// All nodes apply the same log, so the result may depend only on the tree and the mutation. A node would
// apply an unknown kind as a failed write, and its tree would differ from then on. So everything that
// changes what a mutation does, such as new characters in names, belongs to a format. Mutations without a
// number keep their meaning forever. If the latest release does not know the highest format, add a new
// kind to that. Otherwise raise Format, and add a version of the peer protocol that knows it: see package
// peer/internal/handshake. A running cluster then needs two steps, which no code takes today:
//
//  1. When all registered nodes and journals know the format (ctl.Knows, ctl.SavedReport), a member
//     announces it in ctl.Format, as in "4 next 5".
//  2. When each registered node has confirmed the announcement with a pulse, a member writes "5".
//
// A new kind needs these places:
//
//   - mutation.go: the encoding, decodeStep, which gets the format, and CheckSets, which guards
//     the values below /ctl
//   - writer.go, txn.go: how it is applied, alone and as a step
//   - claims.go, fileGrowths: how much it adds
//   - reference_test.go, model_test.go, fuzz_test.go: the reference model, random mutations, and
//     first inputs
//   - result_codes.go: a code for each new error
//   - peer/internal/admission/writes.go: its cost. Limits on open writes count the bytes of
//     mutations. So applying one must cost no more than its size, in time and memory, or the
//     difference must be charged there.

// Format is the highest format that this release knows. Format 0 is that of mutations without a number.
// Format 1 has names with more characters, larger values, and more kinds of steps. Format 2 has more
// checks before a transaction: see encodeCheckedTxn. In a tree with format 2, users can have groups: see
// package rights. Format 3 has no new mutations, but keeps the renewals of sessions out of the history:
// see RenewalsFormat. Format 4 has ids that detect repeated writes: see IDsFormat.
const Format = 4

// FormatOf returns the format that a mutation needs.
func FormatOf(mutation []byte) int {
	format, _, _ := cutFormat(mutation)
	return format
}

// maxFormatLen is how many bytes appendFormat adds, at most.
const maxFormatLen = 1 + binary.MaxVarintLen64

// appendFormat appends the prefix that says which format a mutation needs. Format 0 has no prefix.
func appendFormat(b []byte, format int) []byte {
	if format == 0 {
		return b
	}
	return binary.AppendUvarint(append(b, formNumbered), uint64(format))
}

// cutFormat returns the format that a mutation needs, and the mutation without its WriteID and format
// prefix. ok is false if the format number is invalid.
func cutFormat(mutation []byte) (format int, plain []byte, ok bool) {
	mutation = withoutID(mutation)
	if len(mutation) == 0 || mutation[0] != formNumbered {
		return 0, mutation, true
	}
	number, n := binary.Uvarint(mutation[1:])
	if n <= 0 || number == 0 || number > maxFormat || n != uvarintLen(int(number)) {
		return maxFormat, nil, false
	}
	return int(number), mutation[1+n:], true
}

// maxFormat is higher than any format will be.
const maxFormat = 1 << 20

// Format returns the format of the tree.
func (v View) Format() int {
	if v.isNewest() {
		return v.st.tree.format
	}
	return formatIn(v.versionOf(ctl.Format))
}

// formatIn returns the tree's format as stored in v, a version of the file ctl.Format. It returns 0 if
// that file does not exist.
func formatIn(v *version) int {
	if !v.isFile() {
		return 0
	}
	now, _ := ctl.FormatNumbers(asString(v.record().value()))
	return now
}
