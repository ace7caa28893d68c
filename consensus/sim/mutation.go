package sim

import (
	"encoding/binary"
	"errors"
	"fmt"
	"strconv"

	"github.com/ha/doozer/internal/ctl"
	"github.com/ha/doozer/store"
)

const (
	maxKeys      = 4
	maxSlots     = 8
	maxNodes     = 32 // in one schedule, with the dead ones
	maxFollowers = 4  // next to the largest config
)

// The operations.
const (
	opSet  = iota // key arg = a unique value
	opDel         // key arg is deleted
	opSlot        // membership slot arg = a node, or empty
	opAddr        // node arg registers its address
	opGone        // node arg's address is deleted
)

// mutation is a write of a simulated client or node.
type mutation struct {
	id   uint32 // unique in its schedule, above 0
	op   uint8
	arg  uint8
	node int8  // for opSlot; -1: empty
	rev  int64 // the highest revision with which it succeeds; clobber: any
	pad  int   // additional bytes

	persistent bool         // an opSet also deletes the link of its file
	more       []store.Step // the other steps of a transaction: see steps.go
}

const clobber = store.Clobber

// changesMembers reports whether m may change the members.
func (m mutation) changesMembers() bool { return m.op >= opSlot }

// keyPath returns the path of a key. One of them is also the directory of others, so a write may
// fail because of the state of another key.
func keyPath(key uint8) string {
	return [maxKeys]string{"/a", "/b/c", "/b/d", "/b"}[key]
}

func slotPath(slot uint8) string {
	return ctl.SlotFile(strconv.Itoa(int(slot)))
}

// stepsOf returns the steps of m for the store.
func (c *Cluster) stepsOf(m mutation) []store.Step {
	first := store.Step{Kind: store.Set, Rev: m.rev, Persistent: m.persistent}
	switch m.op {
	case opSet:
		first.Path, first.Value = keyPath(m.arg), make([]byte, idBytes+m.pad)
		binary.LittleEndian.PutUint32(first.Value, m.id)
	case opDel:
		first.Kind, first.Path = store.Del, keyPath(m.arg)
	case opSlot:
		first.Path = slotPath(m.arg)
		if m.node >= 0 {
			first.Value = []byte(c.nodes[m.node].id)
		}
	case opAddr:
		first.Path, first.Value = c.nodes[m.arg].addrFile, []byte("here")
	case opGone:
		first.Kind, first.Path = store.Del, c.nodes[m.arg].addrFile
	}
	return append([]store.Step{first}, m.more...)
}

// encodeMutation returns m as the machines receive it: the store's mutation, followed by the id,
// which makes it unique.
func (c *Cluster) encodeMutation(m mutation) []byte {
	steps := c.stepsOf(m)
	b, err := store.EncodeStep(&steps[0])
	if len(steps) > 1 {
		b, err = store.EncodeTxn(steps)
	}
	if err != nil {
		panic(fmt.Sprintf("sim: %v cannot be encoded: %v", m, err))
	}
	return binary.LittleEndian.AppendUint32(b, m.id)
}

const idBytes = 4

// forgedMutation returns a mutation that no client proposed.
func forgedMutation() []byte { return []byte{0, 0, 0, 0, 0x80} }

// idOf returns the id of an encoded mutation, or 0 for a nop.
func idOf(b []byte) uint32 {
	if len(b) < idBytes {
		return 0
	}
	return binary.LittleEndian.Uint32(b[len(b)-idBytes:])
}

// storeMutation returns the store's part of an encoded mutation.
func storeMutation(b []byte) []byte { n := len(b) - idBytes; return b[:n:n] }

// register is the state of a key: the id of the mutation that wrote its value, and its revision. It
// is zero if there is no file.
type register struct {
	val uint32
	rev int64
}

func registerOf(value []byte, rev int64) register {
	if rev <= store.Missing {
		return register{}
	}
	return register{binary.LittleEndian.Uint32(value), rev}
}

// The codes of a mutation's result. That of a transaction whose first step failed is the code of
// the step.
const (
	codeOK = iota
	codeMismatch
	codeIsDir
	codeNotDir
	codeOtherStep
	codeOther
)

func codeOf(err error) int32 {
	switch at, inTxn := errors.AsType[*store.StepError](err); {
	case err == nil:
		return codeOK
	case inTxn && at.Step > 0:
		return codeOtherStep
	case errors.Is(err, store.ErrRevMismatch):
		return codeMismatch
	case errors.Is(err, store.ErrIsDir):
		return codeIsDir
	case errors.Is(err, store.ErrNotDir):
		return codeNotDir
	}
	return codeOther
}
