package keyspace

import (
	"context"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/etcdkey"
)

// The cluster hides the keys that a user may not read. A watch on such keys would stay silent, and a
// comparison could succeed without seeing them. So watches and comparisons check the user's permissions
// explicitly.

// checkWatch returns client.ErrPermission if the user may read no key of a range.
func (s *Store) checkWatch(ctx context.Context, r Range) error {
	return s.checkSearch(ctx, r, client.Search{SomeReadable: true})
}

// checkComparison returns client.ErrPermission unless the user may read all keys in r. found is the
// number of keys that the user's read of r returned.
func (s *Store) checkComparison(ctx context.Context, r Range, found int) error {
	if r.IsSingle() && found > 0 {
		return nil
	}
	return s.checkSearch(ctx, r, client.Search{AllReadable: true})
}

func (s *Store) checkSearch(ctx context.Context, r Range, search client.Search) error {
	switch {
	case !s.hasRules || s.Dir.isAlwaysEmpty(r):
		return nil
	case r.IsSingle():
		search.Glob = s.Dir.Path(r.From)
	default:
		files := s.Dir.files(r)
		search.Glob, search.From, search.To = s.Dir.all(), files.From, s.Dir.tightEnd(r)
	}
	search.NoFiles = true
	_, err := s.Client.Search(ctx, search)
	return err
}

// tightEnd returns the upper bound of r as a file name, for permission checks. It lowers the bound to
// exclude names that encode no key. For example, the range of the prefix "xyz" ends at the name "xyø7B",
// which is outside the rule "xyz*", although the rule covers all keys in the range.
func (d Dir) tightEnd(r Range) string {
	if r.To == "" || strings.HasSuffix(r.To, "\x00") || !d.fits(r.To+"\xff\xff") {
		return d.bound(r.To)
	}
	lastPrefix := []byte(r.To)
	lastPrefix[len(lastPrefix)-1]--
	return min(d.bound(r.To), etcdkey.EncodePrefix(string(lastPrefix))+etcdkey.AfterAllBytes)
}
