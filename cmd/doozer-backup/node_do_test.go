package main

import (
	"strconv"

	"github.com/rogpeppe/go-internal/testscript"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/test/kit/fakenode"
)

// aNode is the key of a script's node.
const aNode = "node"

// nodeDo is a script's command.
//
//	node set <path> <value>     writes a file
//	node has <path> <value>     fails unless that is its value
//	node hasnot <path>          fails if it is there
//	node forget|hide|refuse <n> has each n-th write go wrong
func nodeDo(ts *testscript.TestScript, _ bool, args []string) {
	n := ts.Value(aNode).(*fakenode.Node)
	switch args[0] {
	case "set":
		var err error
		n.Do(func() { err = n.Write(args[1], args[2]) })
		ts.Check(err)
	case "has", "hasnot":
		value, rev := n.Store.View().Get(args[1])
		if got := string(value); (rev != client.Missing) != (args[0] == "has") || args[0] == "has" && got != args[2] {
			ts.Fatalf("%s: %q at %d", args[1], got, rev)
		}
	default:
		count, err := strconv.Atoi(args[1])
		ts.Check(err)
		n.Do(func() {
			switch args[0] {
			case "forget":
				n.Faults.Forget = count
			case "hide":
				n.Faults.Hide = count
			case "refuse":
				n.Faults.Refuse = count
			default:
				err = usageError("node cannot " + args[0])
			}
		})
		ts.Check(err)
	}
}
