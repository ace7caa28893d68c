package proto

// Reason names the cause of an error whose code has several. Programs decide by the code and the
// reason, and show the detail to people. The names never change, but a release may add some.
type Reason string

// The reasons that TCP and HTTP share. The last two have the code TOO_LATE, and the others OTHER.
const (
	ReasonOutcomeUnknown Reason = "OUTCOME_UNKNOWN"   // the write may have happened, or may still happen
	ReasonNotDurable     Reason = "NOT_DURABLE"       // the write was applied, but is not known to be on disk
	ReasonNoQuorum       Reason = "NO_QUORUM"         // no quorum confirmed the read in time
	ReasonNodeFull       Reason = "NODE_FULL"         // the node has too many clients or watches
	ReasonOverQuota      Reason = "OVER_QUOTA"        // the write would exceed a quota
	ReasonDenied         Reason = "PERMISSION_DENIED" // the request needs a secret, or another one
	ReasonNoJournals     Reason = "NO_JOURNALS"       // a durable write needs journals
	ReasonValueTooLarge  Reason = "VALUE_TOO_LARGE"   // above MaxValue
	ReasonOldNodes       Reason = "OLD_NODES"         // the request needs nodes of a newer release
	ReasonStaleStamp     Reason = "STALE_STAMP"       // this attempt wrote nothing; earlier ones may have
	ReasonLockHeld       Reason = "LOCK_HELD"         // the write would take a lock from a holder without time to stop
	ReasonRecovered      Reason = "RECOVERED"         // the watch cannot cross a recovery
	ReasonRightsChanged  Reason = "RIGHTS_CHANGED"    // the read permissions of the watch's user have changed
)

// The reasons of READONLY from a node that serves no clients yet. Only TCP has them.
const (
	ReasonNoTree        Reason = "NO_TREE"        // the node has no tree, and does not tell this client why
	ReasonWaiting       Reason = "WAITING"        // the node waits for other nodes or for its journal
	ReasonStarting      Reason = "STARTING"       // nothing is missing; the node continues by itself
	ReasonNeedsDecision Reason = "NEEDS_DECISION" // only an operator can end the wait
	ReasonConflict      Reason = "CONFLICT"       // an operator must decide between clusters with different data
	ReasonOldRelease    Reason = "OLD_RELEASE"    // other nodes run a release that is too old for this one
	ReasonRecovering    Reason = "RECOVERING"     // the journals have yet to save the recovered tree
)

// The reasons of OTHER for a request that registers an instance of a service.
const (
	ReasonReplaced Reason = "REPLACED" // another program has the path, and keeps it
	ReasonUnusable Reason = "UNUSABLE" // no caller can connect to the address
	// ReasonNotUnlisted says that a drained instance stays listed, because the node has refused the write. The
	// client ends its session, which deletes the file.
	ReasonNotUnlisted Reason = "NOT_UNLISTED"
)

// The reasons of OTHER for a request that drains instances.
const (
	ReasonLastInstance    Reason = "LAST_INSTANCE"    // a service would have no instance in rotation
	ReasonUnknownInstance Reason = "UNKNOWN_INSTANCE" // no server is or was registered at a path
	ReasonNotDrainable    Reason = "NOT_DRAINABLE"    // the file is no registration, or its mark is full
)

// ReasonHoldersDiffer is the reason of OTHER for a lock that is in use with another number of
// holders. Only HTTP has it.
const ReasonHoldersDiffer Reason = "HOLDERS_DIFFER"

// ReasonStrayFile is the reason of OTHER for a lock that is blocked by a file of no contender. Only HTTP has it.
const ReasonStrayFile Reason = "STRAY_FILE"

// ReasonSecretsDiffer is the reason of OTHER for a PEER request, if two nodes share no secret.
const ReasonSecretsDiffer Reason = "SECRETS_DIFFER"

// Wait says why a node serves no clients yet.
type Wait struct {
	Cause    Reason   // one of the reasons of READONLY
	For      string   // what the node waits for, in words for people
	Commands []string // the command lines in For, by which an operator can end the wait
}

// NewRefusal returns a response with an error. The reason may be empty.
func NewRefusal(code Response_Err, reason Reason, detail string) *Response {
	r := &Response{ErrCode: &code, ErrDetail: &detail}
	if reason != "" {
		r.Reason = new(string(reason))
	}
	return r
}

// Cause returns the reason of an error, or "".
func (r *Response) Cause() Reason { return Reason(r.GetReason()) }
