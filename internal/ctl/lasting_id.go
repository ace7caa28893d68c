package ctl

// LastingID has an id that outlasts recoveries, which etcd's clients see as the cluster ID. Until the
// file exists, ID has that id. A recovery creates the file from the ID that it replaces, and later
// recoveries keep it. A restore drops it.
//
// Founding.Root cannot serve instead: gateways up to 1.9.0 report ID, so an upgrade would change the
// cluster ID of each cluster that was ever recovered.
const LastingID = Recovery + "/lasting-id"
