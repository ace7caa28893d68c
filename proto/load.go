package proto

// Load lists the clients of a cluster: the value of the response to CLIENTS, as JSON. Fields may be
// added.
type Load struct {
	Clients []ClientLoad  `json:"clients"`           // sorted by load, the busiest first
	Missing []MissingNode `json:"missing,omitempty"` // the nodes whose clients are not in the list

	// Secrets has an entry for each node at which clients have used a secret, for the users with two
	// secrets. It is nil if a node has not reported them.
	Secrets []SecretUse `json:"secrets,omitzero"`
}

// SecretUse says when the clients of one node have used a secret of a user.
type SecretUse struct {
	User    string `json:"user"`
	ID      string `json:"id"`
	FirstMS int64  `json:"first_ms"` // the time since the first use
	LastMS  int64  `json:"last_ms"`  // the time since the latest use

	// Open is the number of TCP connections and of HTTP requests in progress that have logged in with the secret.
	Open int64 `json:"open,omitempty"`
}

// OtherClients replaces the address or the user in a row that sums up clients beyond a limit.
const OtherClients = "(others)"

// ClientLoad is the load that one user causes from one address.
type ClientLoad struct {
	User string `json:"user"` // "": the client has presented a secret of the cluster, or none
	Addr string `json:"addr"` // the client's IP address

	// Conn is the client's end of the connection that causes more than half of this load, as
	// host:port. It is empty if there is none, or if that has under 1 % of its node's load.
	Conn string `json:"conn,omitempty"`

	Ports []string `json:"ports,omitempty"` // "tcp", "http" or "etcd"
	Nodes []string `json:"nodes,omitempty"` // the addresses of the nodes that serve the client

	// These rates are averages over the last 5 to 10 seconds. Received and Sent are from the node's point
	// of view.
	Requests float64 `json:"requests_per_s"`
	Received float64 `json:"received_bytes_per_s"`
	Sent     float64 `json:"sent_bytes_per_s"`
	Refusals float64 `json:"refusals_per_s"`

	Conns    int64 `json:"connections"`
	Watches  int64 `json:"watches"` // open watches, and other requests that wait
	Sessions int64 `json:"sessions"`
	Waiting  int64 `json:"waiting_writes"` // writes in the queues of overloaded nodes
}

// MissingNode is a node that has not reported its clients.
type MissingNode struct {
	Addr  string `json:"addr"`
	Error string `json:"error"`
}
