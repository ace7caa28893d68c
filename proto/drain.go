package proto

import "time"

// DrainRequest is the value of a DRAIN request. It takes instances of services out of rotation, or puts them
// back. The node checks all instances before it changes any, and changes about 50 in each transaction.
type DrainRequest struct {
	// Paths are the instances. Without them, the request is for all instances in /services that are at Host,
	// as far as the user may read them.
	Paths []string `json:"paths,omitempty"`
	// Host makes this the drain of a host, which the instances that register there later inherit. Without it,
	// the request is for the drains by name.
	Host string `json:"host,omitempty"`
	// End ends the drains instead of adding them.
	End bool `json:"end,omitempty"`

	// Reason is stored with the drain and with the write.
	Reason string `json:"reason,omitempty"`
	// TTLMS ends the drain after so many milliseconds, unless it is 0.
	TTLMS int64 `json:"ttl_ms,omitempty"`

	// Force also drains the last instances of any service, and MayEmpty those of the services in these
	// directories. Otherwise the request fails with ReasonLastInstance.
	Force    bool     `json:"force,omitempty"`
	MayEmpty []string `json:"may_empty,omitempty"`
	// New also drains a path that has no server and no mark, and that no server has left within the last day.
	// Otherwise the request fails with ReasonUnknownInstance, because the name may be mistyped.
	New bool `json:"new,omitempty"`

	// DryRun writes nothing, and returns what the request would do.
	DryRun bool `json:"dry_run,omitempty"`
}

// DrainResult is the answer to a DrainRequest.
type DrainResult struct {
	// Rev is the revision of the last transaction, or the one that the node has read if there was none.
	Rev int64 `json:"rev"`
	// Instances is in the order of DrainRequest.Paths, or else sorted. It is empty if no instance is at the host.
	Instances []DrainedInstance `json:"instances"`

	// These files at the host stay as they are: PlainFiles have no session, Contenders are in the queue of a lock
	// or an election, and WithoutHost may be at any host, because their addresses are not known.
	PlainFiles  []string `json:"plain_files,omitempty"`
	Contenders  []string `json:"contenders,omitempty"`
	WithoutHost []string `json:"without_host,omitempty"`

	// Only a dry run has the following fields. They are the paths for which the request would fail: Unknown
	// needs DrainRequest.New, Last needs Force or MayEmpty, and Denied needs the permission to write. Last has a
	// list for each service.
	Unknown []string   `json:"unknown,omitempty"`
	Last    [][]string `json:"last,omitempty"`
	Denied  []string   `json:"denied,omitempty"`
}

// DrainedInstance is the effect of a DrainRequest on one instance.
type DrainedInstance struct {
	Path string `json:"path"`
	// Ended has the drains that the request has ended, or the drain that a repetition has replaced.
	Ended []Drain `json:"ended"`
	// Kept has the drains that the request has left as they are.
	Kept []Drain `json:"kept"`
	// NoServer is true if no server is registered at the path.
	NoServer bool `json:"no_server,omitempty"`
}

// A Drain keeps an instance out of rotation. An instance has at most one drain by name, and one for each host.
type Drain struct {
	// Host is the host that was drained, or "" for a drain by name.
	Host string `json:"host,omitempty"`
	// Alias is the instance's other host, by which the drain can also be ended, or "".
	Alias string `json:"alias,omitempty"`
	DrainCause
	// TimeLeftMS is the time until the drain expires, or nil if it has no TTL.
	TimeLeftMS *int64 `json:"time_left_ms,omitempty"`
	// Earlier has the causes that a repetition of this drain has replaced, the oldest first.
	Earlier []DrainCause `json:"earlier,omitempty"`
}

// DrainCause is the reason, the author and the time of one request for a drain.
type DrainCause struct {
	Reason string    `json:"reason,omitempty"`
	By     string    `json:"by,omitempty"`
	Time   time.Time `json:"time,omitzero"`
}
