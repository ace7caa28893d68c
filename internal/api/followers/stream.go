package followers

import (
	"crypto/rand"
	"strings"

	"github.com/ha/doozer/proto"
)

// stream is an HTTP stream that takes reports. These arrive in other requests, which name the stream by its token.
type stream struct {
	user    string
	entries []*Entry // by the index of the watch; may be nil
}

// AddStream makes the entries of a user's stream receive reports until RemoveStream. It returns the stream's token,
// which names the node with the given id, and cannot be guessed.
func (r *Registry) AddStream(node, user string, entries []*Entry) (token string) {
	token = node + "." + rand.Text()
	s := &stream{user: user, entries: entries}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.streams == nil {
		r.streams = map[string]*stream{}
	}
	r.streams[token] = s
	return token
}

// RemoveStream forgets a token.
func (r *Registry) RemoveStream(token string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.streams, token)
}

// NodeOf returns the id of the node that serves the stream with a token.
func NodeOf(token string) string {
	node, _, _ := strings.Cut(token, ".")
	return node
}

// Deliver passes reports to their mirrors, and removes the entries of watches that their clients have ended. It drops
// a report whose stream has ended, or belongs to another user.
func (r *Registry) Deliver(reports []*proto.ForwardedReport) {
	for _, f := range reports {
		r.mu.Lock()
		s := r.streams[f.Stream]
		r.mu.Unlock()
		switch {
		case s == nil || s.user != f.User || f.Watch < 0 || int(f.Watch) >= len(s.entries):
		case f.Report == nil:
			s.entries[f.Watch].Remove()
		default:
			s.entries[f.Watch].Report(f.Report)
		}
	}
}
