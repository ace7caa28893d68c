package keyspace

import (
	"context"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/etcdkey"
)

// The cluster hides the keys that a user may not read. That would leave a watch silent, and let a
// comparison hold without a look at these keys. So both ask the cluster for the rights.

// checkWatch returns client.ErrPermission if the user may read no key of a range.
func (s *Store) checkWatch(ctx context.Context, r Range) error {
	return s.checkSearch(ctx, r, client.Search{SomeReadable: true})
}

// checkComparison returns client.ErrPermission unless the user may read all keys of a range, in
// which a read has found so many.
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

// tightEnd returns the name that ends a range, without the names before its end that stand for no
// key. For example, the prefix "xyz" ends at "xyø7B", but the rule "xyz*" covers all its keys.
func (d Dir) tightEnd(r Range) string {
	if r.To == "" || strings.HasSuffix(r.To, "\x00") || !d.fits(r.To+"\xff\xff") {
		return d.bound(r.To)
	}
	lastPrefix := []byte(r.To)
	lastPrefix[len(lastPrefix)-1]--
	return min(d.bound(r.To), etcdkey.EncodePrefix(string(lastPrefix))+etcdkey.AfterAllBytes)
}
