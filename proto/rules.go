package proto

import "time"

// UserRules has the permissions of the client that asks: the value of the response to RULES, as JSON.
type UserRules struct {
	User    string `json:"user,omitempty"` // "": the client is no user
	Rights  Rights `json:"rights"`
	Monitor bool   `json:"monitor,omitempty"` // the user's own file lets it see the clients and the health
	// Rules are lines such as "read /app/**". The last matching rule decides, and overrides the groups.
	Rules  []string     `json:"rules"`
	Groups []GroupRules `json:"groups,omitempty"`
	// AddsUp says that among the groups a denial wins, and otherwise the highest permission. If it is false, the
	// last group with a matching rule decides. That differs only for a user that awaits "doozer user upgrade".
	AddsUp bool `json:"adds_up,omitempty"`
}

// GroupRules has the permissions that a user gets from one group.
type GroupRules struct {
	Group   string    `json:"group"`
	Until   time.Time `json:"until,omitzero"` // the end of a membership with a TTL
	Monitor bool      `json:"monitor,omitempty"`
	Rules   []string  `json:"rules"`
}
