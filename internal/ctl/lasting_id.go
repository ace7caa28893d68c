package ctl

// LastingID has an id that outlasts recoveries, which etcd's clients see as the cluster ID. Until the
// file exists, ID has that id. A recovery creates the file from the ID that it replaces, and later
// recoveries keep it. A restore drops it.
//
// Founding.Root cannot serve instead: a tree that was recovered by release 1.9.0 or before lacks this
// file, and its clients know it by ID.
const LastingID = Recovery + "/lasting-id"
