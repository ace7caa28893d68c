package main

import (
	"math/rand/v2"
	"testing"

	"github.com/bmizerany/assert"

	"github.com/ha/doozer/store"
)

func TestGlob(t *testing.T) {
	d := keyDir("/etcd")
	for r, want := range map[keyRange]string{
		{"/a", "/a\x00"}: "/etcd/.a",
		{"/a/", "/a0"}:   "/etcd/.a.**",
		{"/a/b", "/a0"}:  "/etcd/.a.**",
		{"/a", "/c"}:     "/etcd/.**",
		{"ü", ""}:        "/etcd/**",
		{"\xff", ""}:     "/etcd/øFF**",
		{"\x00", ""}:     "/etcd/**",
	} {
		assert.Equal(t, want, d.glob(r), r)
	}
}

// TestRangesOfFiles checks that the files of random ranges are those of their keys, and that the
// glob finds them all.
func TestRangesOfFiles(t *testing.T) {
	d, r := keyDir("/etcd"), &requests{Rand: rand.New(rand.NewPCG(1, 24))}
	for range 2000 {
		keys := rangeOf(r.keyRange())
		glob, err := store.CompileGlob(d.glob(keys))
		assert.Equal(t, nil, err)
		files := d.files(keys)
		inRange := store.Range{Dir: files.Dir, From: files.From, To: files.To}
		for _, key := range someKeys {
			in := keys.contains(key)
			assert.Equal(t, in, inRange.Contains(d.path(key)), keys, key)
			assert.T(t, !in || glob.Match(d.path(key)), keys, key)
		}
		assert.T(t, !inRange.Contains(d.compacted()), keys)
	}
}
