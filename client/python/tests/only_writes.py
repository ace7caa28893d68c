"""Write through a proxy, whose address is the argument. Each client is new, so it has no stamp."""

import sys

import doozer

rev = doozer.Client(sys.argv[1], timeout=60).set("/a", "value", 0)
assert doozer.Client(sys.argv[1], timeout=60).delete("/a", rev) > rev
print("all is well")
