package main

import (
	"context"
	"strings"

	"github.com/ha/doozer/client"
	"github.com/ha/doozer/internal/text/etcdkey"
)

// The cluster hides the keys that a user may not read. That would leave a watch silent, and let a
// comparison hold without a look at these keys. So both ask the cluster for the rights.

// checkWatch returns client.ErrPermission if the user may read no key of a range.
func (s *keyStore) checkWatch(ctx context.Context, r keyRange) error {
	return s.checkSearch(ctx, r, client.Search{SomeReadable: true})
}

// checkComparison returns client.ErrPermission unless the user may read all keys of a range, in
// which a read has found so many.
func (s *keyStore) checkComparison(ctx context.Context, r keyRange, found int) error {
	if r.isSingle() && found > 0 {
		return nil
	}
	return s.checkSearch(ctx, r, client.Search{AllReadable: true})
}

func (s *keyStore) checkSearch(ctx context.Context, r keyRange, search client.Search) error {
	switch {
	case !s.hasRules || s.dir.isAlwaysEmpty(r):
		return nil
	case r.isSingle():
		search.Glob = s.dir.path(r.from)
	default:
		files := s.dir.files(r)
		search.Glob, search.From, search.To = s.dir.all(), files.From, s.dir.tightEnd(r)
	}
	search.NoFiles = true
	_, err := s.client.Search(ctx, search)
	return err
}

// tightEnd returns the name that ends a range, without the names before its end that stand for no
// key. For example, the prefix "xyz" ends at "xyø7B", but the rule "xyz*" covers all its keys.
func (d keyDir) tightEnd(r keyRange) string {
	if r.to == "" || strings.HasSuffix(r.to, "\x00") || !d.fits(r.to+"\xff\xff") {
		return d.bound(r.to)
	}
	lastPrefix := []byte(r.to)
	lastPrefix[len(lastPrefix)-1]--
	return min(d.bound(r.to), etcdkey.EncodePrefix(string(lastPrefix))+etcdkey.AfterAllBytes)
}
