// Package migrate moves keys between etcd and Doozer. [Import] copies them from a running etcd or a
// snapshot, and [ExportSnapshot] sends a snapshot that etcd can restore.
package migrate
