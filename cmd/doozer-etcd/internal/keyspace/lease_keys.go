package keyspace

import (
	"errors"

	"github.com/ha/doozer/client"
)

// mostLinks is the longest page of links that keysOf reads.
const mostLinks = 1 << 16

// linksRead returns the read of the first links of a lease, the files that tie keys to it. Nodes up to
// 1.9.0 answer with the links of all leases.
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
		before := len(links)
		links = appendOwned(links, page.Files, rd.Search.Owner)
		if !page.More || len(links) >= enough {
			return links, nil
		}
		if isOldNode := len(links)-before < len(page.Files); isOldNode && rd.Search.After == "" {
			if links, ok, err := s.keysByIndex(v, rd.Search); ok || err != nil {
				return links, err
			}
		}
		rd.Search.After, rd.Search.Limit = page.Files[len(page.Files)-1].Path, min(4*rd.Search.Limit, mostLinks)
	}
}

// appendOwned appends those of the links that name a session.
func appendOwned(owned, links []client.File, session string) []client.File {
	for i := range links {
		if string(links[i].Value) == session {
			owned = append(owned, links[i])
		}
	}
	return owned
}

// keysByIndex is keysOf for a node that ignores search.Owner. ok is false if the leaseIndex does not help.
func (s *LeaseServer) keysByIndex(v *View, search client.Search) (links []client.File, ok bool, err error) {
	all, err := v.fetch(client.Read{Search: client.Search{Glob: search.Glob, Count: true, NoFiles: true}})
	if err != nil || s.index == nil || all.Count > maxLinks {
		return nil, false, err
	}
	paths, ok := s.index.find(v.ctx, search.Owner, all.Changed)
	if !ok || len(paths) > fewLinks {
		return nil, false, nil
	}

	reads := make([]client.Read, len(paths))
	for i, path := range paths {
		reads[i].Path = path
	}
	for _, result := range s.Client.ReadAll(v.ctx, reads, v.Opts...) {
		if result.Err != nil && !errors.Is(result.Err, client.ErrPermission) {
			return nil, false, result.Err
		}
		links = appendOwned(links, result.Files, search.Owner)
	}
	return links, true, nil
}
