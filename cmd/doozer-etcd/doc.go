// Doozer-etcd offers etcd's API, version 3, in front of a Doozer cluster. It has no state of its
// own, so any number of these programs can serve the same keys, and clients can change between
// them. "doozer-etcd -h" explains its flags, and doc/etcd-api.md lists the calls and the
// differences from etcd.
//
// This package has the flags, the port with its logins and limits, and the services about the
// cluster. Keys, watches and leases are in internal/keyspace, and imports and snapshots in
// internal/migrate.
package main
