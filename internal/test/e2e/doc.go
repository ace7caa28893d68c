// Package e2e tests Doozer from the outside: with real doozerd processes on free ports of this
// machine, the real doozer command, kill -9 and SIGSTOP. It contains only tests; "make e2e" runs
// them.
//
// TestMain builds the programs under test. Read the helpers in this order: process_test.go (one
// program), node_test.go (a doozerd, a cluster), load_test.go and read_test.go (writers that record
// acknowledged writes, readers that must see them), record_test.go (a watch that outlives its
// node), verify_test.go (compares the writes with the watch).
package e2e
