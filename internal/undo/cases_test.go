package undo

import (
	"strings"
	"testing"

	"github.com/bmizerany/assert"
)

// undoCases has commands, and the tree that they leave. testCluster.run lists the commands. No undo
// may read the file /unrelated, which each tree has besides.
var undoCases = []struct {
	name, commands, tree string
	remark               string // is a part of the last undo's remarks; if it is "", there are none
}{
	{
		"a moved switch that has expired stays gone",
		"put /a/port 80; put /a/switch on 6s; mv /a /b; wait 7s; undo 3",
		"/a/port=80", "would have expired by now: /a/switch",
	},
	{
		"a moved switch moves back while it exists",
		"put /a/switch on 6s; wait 5s; mv /a /b; wait 5s; undo 3",
		"/a/switch=on,6s", "",
	},
	{
		"only the renewed one of two equal switches moves back",
		"put /a/x on 6s; put /a/y on 6s; mv /a /b; wait 5s; put /b/y on 6s; wait 5s; undo 3",
		"/a/y=on,6s", "would have expired by now: /a/x",
	},
	{
		"a renewed switch moves back through two moves",
		"put /a on 6s; mv /a /b; mv /b /c; wait 5s; put /c on 6s; wait 5s; undo-from 2",
		"/a=on,6s", "",
	},
	{
		"the file that an expired switch has replaced comes back",
		"put /a on 6s; put /b off; mv /a /b; wait 7s; undo 3",
		"/b=off", "would have expired by now: /a",
	},
	{
		"a deleted switch comes back before its end",
		"put /a on 6s; rm /a; wait 5s; undo 2",
		"/a=on,6s", "",
	},
	{
		"a deleted switch stays gone after its end",
		"put /a/port 80; put /a/switch on 6s; wait 4s; rm /a/port /a/switch; wait 3s; undo 4",
		"/a/port=80", "doozer undo -r 4 /a/switch",
	},
	{
		"a TTL that was added later counts from then",
		"put /a on; wait 5s; add-ttl /a 6s; rm /a; wait 2s; undo 4",
		"/a=on,6s", "",
	},
	{
		"an outage restarts the TTL of a switch",
		"put /a on 6s; outage 1h; rm /a; wait 1s; undo 3",
		"/a=on,6s", "",
	},
	{
		"a replaced switch stays gone after both ends",
		"put /a on 6s; put /a off 1s; wait 7s; undo 2",
		"", "would have expired by now: /a",
	},
	{
		"an expired file comes back if it is named",
		"put /a on 6s; wait 7s; wait 1h; undo-path /a",
		"/a=on,6s", "",
	},
	{
		"the change that has given a TTL to a lasting file is named",
		"put /a good; put /a bad 3s; wait 4s; undo-path /a",
		"/a=bad,3s", "doozer undo -change 4 /a",
	},
	{
		"the named change restores the lasting file",
		"put /a good; put /a bad 3s; wait 4s; undo-path /a; undo 2",
		"/a=good", "",
	},
	{
		"a move between two top directories reads only those",
		"put /staging/port 80; mv /staging/port /prod/port; undo 2",
		"/staging/port=80", "",
	},
	{
		"a file above the old path keeps the moved value in place",
		"put /a/db/port 80; mv /a/db/port /b/port; put /a x; undo 2",
		"/a=x /b/port=80", "",
	},
	{
		"a directory at the old path keeps the moved value in place",
		"put /a 80; mv /a /b; put /a/x y; undo 2",
		"/a/x=y /b=80", "",
	},
	{
		"a rerun joins an interrupted import, despite another user's write",
		"interrupted import /a x=1 y=1; bob put /a/y 2; import /a x=1 y=1; undo 3",
		"/a/y=2", "the whole import",
	},
	{
		"another user's finished command closes an interrupted import",
		"interrupted import /a x=1 y=1; bob import /a y=2; import /a x=1 y=1; undo 3",
		"/a/x=1 /a/y=2", "",
	},
	{
		"the user's own write closes an interrupted import",
		"interrupted import /a x=1 y=1; put /a/y 2; import /a x=1 y=1; undo 3",
		"/a/x=1 /a/y=2", "",
	},
	{
		"a chain of moves goes back",
		"put /prod 1; put /staging 2; mv /prod /old; mv /staging /prod; undo-from 3",
		"/prod=1 /staging=2", "",
	},
	{
		"one taken path keeps a whole chain of moves in place",
		"put /prod 1; put /staging 2; mv /prod /old; mv /staging /prod; bob put /staging 3; undo-from 3",
		"/old=1 /prod=2 /staging=3", "",
	},
	{
		"each moved file depends on its own old path",
		"import /a x=1 y=2 z=3; mv /a /b; bob put /a/y 2; bob put /a/z 9; undo 2",
		"/a/x=1 /a/y=2 /a/z=9 /b/z=3", "",
	},
	{
		"the undo of a directory skips an expiry and a write of the same value",
		"put /a/switch on 6s; put /a/port 80; put /a/port 81; put /a/port 81; wait 7s; undo-path /a",
		"/a/port=80", "",
	},
	{
		"the undo of a path continues the user's interrupted undo",
		"import /a x=1 y=1; interrupted undo 1; undo-path /a",
		"", "continuing the undo",
	},
	{
		"the undo of a path reverts another user's interrupted undo",
		"import /a x=1 y=1; interrupted undo 1; bob undo-path /a",
		"/a/x=1 /a/y=1", "",
	},
}

func TestUndoCases(t *testing.T) {
	for _, test := range undoCases {
		t.Run(test.name, func(t *testing.T) {
			c := newTestCluster(t)
			for command := range strings.SplitSeq(test.commands, ";") {
				c.run(strings.Fields(command))
			}
			assert.T(t, !c.hasReadUnrelated.Load(), "an undo has read the whole tree")
			assert.Equal(t, test.tree, c.describeTree())
			assert.T(t, strings.Contains(c.remarks, test.remark) && (test.remark != "" || c.remarks == ""), c.remarks)
		})
	}
}
