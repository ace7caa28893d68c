// Package child starts doozer-backup as a child process of doozerd, and talks to it. A node does not
// write its journal itself, so a disk that hangs cannot stop a running node. There are two kinds of
// children.
//
// # The writer
//
// A [Supervisor] starts the child that writes the journal, and starts it again when it ends before the
// node (supervisor.go). Each of the child's connections is one half of a new socket pair, and the other
// half goes to the node through a first pair, which the child inherits. So no other program can connect,
// and nothing is written to disk. The first pair also tells the child when its node is gone, and the
// node what its child is doing. The child's end is a [Link] (link.go), and the node's end is in
// listener.go.
//
// # Readers of old files
//
// A [PastReader] lets a node read old files from its journal. It starts a child for each question, which
// calls [Answer], reads the journal's directory and ends. So neither the node nor the writer waits for
// the disk, and the memory is free afterwards.
//
// The question is a line of JSON on standard input, which stays open until the node has the answer. The
// answer is a line of JSON on standard output and, if the question is about files, a snapshot with them
// (past_question.go).
package child
