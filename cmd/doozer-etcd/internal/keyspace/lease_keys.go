package keyspace

import "github.com/ha/doozer/client"

// The first and the longest page of links that keysOf reads.
const (
	fewLinks  = 256
	mostLinks = 1 << 16
)

// linksRead returns the read of the first links of a lease, the files that tie keys to it.
func (d Dir) linksRead(id int64) client.Read {
	return client.Read{Search: client.Search{Glob: LinkOf(string(d)) + "/*", Owner: d.Session(id), Limit: fewLinks}}
}

// keysOf returns the files that tie keys to a lease, in the order of the keys. Once it has enough of them,
// it may leave out the rest.
func (s *LeaseServer) keysOf(v *View, id int64, enough int) (links []client.File, err error) {
	for rd := s.Dir.linksRead(id); ; {
		page, err := v.fetch(rd)
		if err != nil {
			return nil, err
		}
		links = appendOwned(links, page.Files, rd.Search.Owner)
		if !page.More || len(links) >= enough {
			return links, nil
		}
		rd.Search.After, rd.Search.Limit = page.Files[len(page.Files)-1].Path, min(4*rd.Search.Limit, mostLinks)
	}
}

// appendOwned appends those of the links that name a session. The node has already selected them, but a
// revoke deletes the key of each link, and a connection can fail over in the middle of a call to a node that
// the gateway has not checked. A node that ignores Search.Owner answers with the links of all leases.
func appendOwned(owned, links []client.File, session string) []client.File {
	for i := range links {
		if string(links[i].Value) == session {
			owned = append(owned, links[i])
		}
	}
	return owned
}
