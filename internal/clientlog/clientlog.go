// Package clientlog names the events in the Go client's log to which doozer reacts. Both use these
// constants, so a new wording changes no behaviour.
package clientlog

// The messages of the records. They have to differ from each other.
const (
	Connected      = "connected"
	NotConnected   = "the client has no connection yet, and keeps trying"
	ConnectionLost = "connection lost"
	OtherCluster   = "another cluster answers"
	OldNodes       = "a request needs a newer node, and waits for one"
	NotRegistered  = "a service cannot be registered"
	Listing        = "the listing of a service has changed" // the attribute "listed" is true or false
	Unusable       = "callers cannot use the address of a service"
	Drained        = "a service is drained"
	Undrained      = "a service is no longer drained"
	MirrorWaits    = "a mirror cannot follow its files, and keeps trying"
	MirrorHealed   = "a mirror is current again"
	StartsWithCopy = "a mirror starts with its saved copy"
	LeftCopy       = "a mirror has left its saved copy"
	CopyUnusable   = "no saved copy can be used"
	CopyUnwritable = "a saved copy cannot be changed"
)
