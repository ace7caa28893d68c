package proto

// Registration is the value of a REGISTER request. It says that an instance of a service exists, and how its
// health check went. The node then writes, moves or keeps the instance's files. A client may repeat the
// request at any node.
type Registration struct {
	// Value is the registered value, such as an address.
	Value []byte `json:"value,omitempty"`
	// Check is the result of the health check, or "" if the instance has none.
	Check CheckResult `json:"check,omitempty"`
	// Output says why the check fails or warns. The node keeps its first 500 bytes, as one line.
	Output string `json:"output,omitempty"`

	// Since is the Rev of this registration's previous answer, or 0 in its first request. A program that has
	// registered the path after that revision keeps it, and the request fails with ReasonReplaced.
	Since int64 `json:"since,omitempty"`
	// Take says from which owners a request without Since takes the path.
	Take Take `json:"take,omitempty"`
	// Keep preserves a value that the program has written to its file itself. It needs Since.
	Keep bool `json:"keep,omitempty"`

	// DryRun writes nothing, and needs no session. The request fails if the path, the value or the user's
	// permissions are wrong, or if Take forbids it. The answer has only Path, Rev, Warning, Notice and
	// Predecessor.
	DryRun bool `json:"dry_run,omitempty"`
}

// CheckResult is the result of an instance's health check.
type CheckResult string

// The results of a health check. An instance that has not been checked yet is failing.
const (
	CheckPassing CheckResult = "passing"
	CheckWarning CheckResult = "warning" // the instance stays listed
	CheckFailing CheckResult = "failing"
)

// Take says from which owners the first request of a registration takes its path. Any other owner keeps the
// path, and the request fails with ReasonReplaced.
type Take string

// The values of Take.
const (
	// TakeAny takes the path from any owner: the last program wins.
	TakeAny Take = ""
	// TakeAbandoned leaves the path to another session while that session is renewed on time. It suits a
	// server that restarts after a kill: its file then changes owners without being deleted.
	TakeAbandoned Take = "abandoned"
	// TakeFree leaves the path to a live session, a TTL, and a plain file with another value.
	TakeFree Take = "free"
)

// RegistrationState is the answer to a Registration.
type RegistrationState struct {
	Path string `json:"path"`
	// Rev is a revision at which this state was true.
	Rev int64 `json:"rev"`
	// State is "healthy", "warning", "no-check", "unusable", "unhealthy" or "drained".
	State  string `json:"state,omitempty"`
	Listed bool   `json:"listed"`
	// Reason says why the instance is in its state.
	Reason string `json:"reason,omitempty"`
	// Warning says why some callers leave the instance out.
	Warning string `json:"warning,omitempty"`
	// Notice says why callers get the instance without its metadata.
	Notice string `json:"notice,omitempty"`

	// Watch is the path of the instance's one file. The client repeats its request when that file changes
	// after Rev, and after AgainMS milliseconds unless that is 0.
	Watch   string `json:"watch,omitempty"`
	AgainMS int64  `json:"again_ms,omitempty"`

	// Kept is the value that Registration.Keep has preserved in place of the request's, or nil. The client
	// sends it from then on.
	Kept []byte `json:"kept,omitzero"`
	// Predecessor is nil unless a dry run has found another live session at the path.
	Predecessor *Predecessor `json:"predecessor,omitempty"`
}

// Predecessor is the instance that another session has registered at a path.
type Predecessor struct {
	// Address is its host and port, or the first 300 characters of a value that is no address. It is "" if the
	// instance is unlisted, and such a value was too long to be recorded.
	Address string `json:"address,omitempty"`
	// Owner is the label of its session, or else the session's name.
	Owner string `json:"owner"`
	// Abandoned is true if the session has missed its renewals, and is about to expire: see TakeAbandoned.
	Abandoned bool `json:"abandoned,omitempty"`
	// Replaceable is true if a successful check of the new server would prove that it can stand in: its address
	// differs, and is not unusable in place of a usable one.
	Replaceable bool `json:"replaceable,omitempty"`
}
