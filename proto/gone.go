package proto

import "time"

// GoneFilter selects among the instances of services that are gone. See LogFilter.Gone.
type GoneFilter struct {
	// Tags are the tags that an instance must all have had, in any letter case.
	Tags []string `json:"tags,omitempty"`
}

// GoneList has the instances that have left within the last day, and have not registered again.
type GoneList struct {
	// Instances is grouped by service. Services without a usable instance come first. Apart from that,
	// later departures precede earlier ones.
	Instances []GoneInstance `json:"instances"`

	// Omitted counts the further instances for which the list has no room.
	Omitted int `json:"omitted"`

	// ShortHistory is true unless the node's history is known to cover the whole day.
	ShortHistory bool `json:"short_history"`

	// HistoryBegins is the earliest time in the node's history, or zero if no change has a time.
	HistoryBegins time.Time `json:"history_begins,omitzero"`
}

// GoneInstance describes an instance as it was when it left.
type GoneInstance struct {
	Path     string `json:"path"`
	Service  string `json:"service"`
	Instance string `json:"instance"`
	Address  string `json:"address,omitempty"` // Address is the whole value if the value has no address.
	Owner    string `json:"owner,omitempty"`   // Owner is the label of the session, or else its name.

	Rev    int64     `json:"rev"`           // Rev is the revision that deleted the instance's file.
	Left   time.Time `json:"left,omitzero"` // Left is the time of Rev, if the history has one.
	Cause  GoneCause `json:"cause"`
	Reason string    `json:"reason"` // Reason explains Cause to people.

	// Crashed is true if the server has ended without being asked to, and not with exit status 0. Only
	// "doozer register" records that, and ExitStatus or Signal.
	Crashed    bool   `json:"crashed,omitempty"`
	ExitStatus *int   `json:"exit_status,omitempty"`
	Signal     string `json:"signal,omitempty"` // Signal has killed the server, or has asked it to stop.
	// FailedCheck says why the last health check has failed, if it has.
	FailedCheck string `json:"failed_check,omitempty"`

	// ServiceDown is true if the service now has no usable instance that the user may read.
	ServiceDown bool `json:"service_down"`
}

// GoneCause says why an instance has left. Scripts depend on these words.
type GoneCause string

// The causes for which an instance leaves.
const (
	GoneUnregistered GoneCause = "unregistered" // A client closed the session, or deleted the file.
	GoneExpired      GoneCause = "expired"      // The session or the TTL was not renewed in time.
	GoneUnknown      GoneCause = "unknown"      // The history does not record the cause.
)
