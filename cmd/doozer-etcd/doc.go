// Doozer-etcd, the gateway, offers etcd's API, version 3, in front of a Doozer cluster. It has no state
// of its own, so any number of gateways can serve the same keys, and clients can switch between them. A
// gateway runs standalone, or as the child process of a node that has the flag -etcd. "doozer-etcd -h"
// explains its flags, and doc/etcd-api.md lists the calls and the differences from etcd.
//
// One port serves both gRPC and etcd's JSON API, whose HTTP requests the library grpc-gateway translates
// to gRPC calls within the process.
//
// This package has the flags, the port with its logins and limits, and the services about the cluster.
// Keys, watches and leases are in internal/keyspace, and imports and snapshots in internal/migrate.
package main
