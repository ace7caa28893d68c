package undo

import (
	"github.com/ha/doozer/proto"
	"github.com/ha/doozer/store"
)

// DeletionBytes estimates the bytes of history that the deletion of a file takes. The history stores its path
// twice: with the old value, which has size bytes, and with the deletion.
func DeletionBytes(path string, size int) int64 {
	return int64(store.EntryWeight + 2*len(path) + size)
}

// IsFinalDeletion reports whether the deletion of count files cannot be undone at the node with a status: it is
// larger than the history, and the node has no journal. exceeds reports whether the sum of their DeletionBytes is
// above room. It is called only if the answer depends on it.
func IsFinalDeletion(st *proto.Status, count int, exceeds func(room int64) bool) bool {
	if st.MaxHistory == 0 || st.Recovery != nil && (st.Recovery.On || st.Recovery.Own != nil) {
		return false
	}
	isTreeSmall := st.Bytes > 0 && 2*st.Bytes <= st.MaxHistoryBytes // a restricted user gets no size
	return count >= st.MaxHistory || !isTreeSmall && exceeds(st.MaxHistoryBytes)
}
