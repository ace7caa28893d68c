package proto

// The limits of WATCHERS and REPORT. A node cuts a longer program name or rejection, and refuses the rest.
const (
	MaxWatchersPaths = 1000 // the paths of a WatchersQuery
	MaxProgram       = 200  // the bytes of Request.Program
	MaxMirrorID      = 64   // the bytes of Request.Mirror
	MaxRejection     = 1000 // the bytes of MirrorReport.Rejection
)
