// Package access decides what clients may do. It holds the digests of a cluster's secrets: one for
// writes, one for reads, and one for metrics and health. It compares presented secrets, or proofs of
// them, with those of the cluster. While a secret is being replaced, the one before it stays valid. The
// package does no I/O.
//
// There are three levels: Nothing, Read and Write. Package proto/verbs has the level that each
// verb needs. The server checks it for each request, and the web page for each HTTP request. A secret
// for reads or writes that is not set counts as the empty secret, and every connection begins as if it
// had presented that one. The exception is that users close such open reads: see
// Secrets.UsersCloseReads.
//
// Secrets.Identify also knows the users of the tree, who have secrets and permissions of their own: see
// package internal/rights.
//
// Nodes use Proofs and KeyOf to show each other that they know the secret for writes, without sending
// it.
//
// A presented secret is hashed with SHA-256, and compared with all digests for reads and writes in
// constant time. So the time of an answer reveals neither which secret was meant nor how much of it was
// right. The secrets themselves are not kept.
package access
