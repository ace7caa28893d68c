package web

import (
	"bytes"
	"context"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ha/doozer/internal/rights/visible"
	"github.com/ha/doozer/internal/sys/wait"
	"github.com/ha/doozer/store"
)

// A search reads a view, so it holds no lock that a write needs. But it competes for a processor. So
// it pauses after each burst of work. Work counts in bytes of values.
const (
	workPerFile   = 128
	searchBurst   = 128 << 10
	searchRest    = time.Millisecond
	maxSearchWork = 64 << 20 // After maxSearchWork, the answer ends, and names the path after which to continue.

	maxSearchText = 1000 // the most bytes in the text to search for
	maxMatches    = 1000 // the most matches in one answer
)

// match is the first occurrence of a text in a value, with a part of its line on each side.
type match struct {
	Path   string `json:"path"`
	Rev    int64  `json:"rev"`
	Line   int    `json:"line"`
	Before string `json:"before"`
	Match  string `json:"match"`
	After  string `json:"after"`
}

// serveSearch serves the files whose values contain a text, in any letter case.
func (rq *request) serveSearch() error {
	q := rq.parseQuery("text", "glob", "at", "rev", "local", "after", "limit")
	search := store.Search{Glob: q.glob(), After: q.values.Get("after")}
	text, limit := q.values.Get("text"), q.limit(maxMatches)
	if text == "" || len(text) > maxSearchText || !utf8.ValidString(text) {
		q.fail("the text to search for has to be UTF-8, of 1 to %d bytes", maxSearchText)
	}

	v, err := rq.viewOfGlob(q, &search.Glob, func(v visible.View) int { return rq.weigh(v, ofSearch, search, 0) })
	if err != nil {
		return err
	}
	return rq.sendFound(v, searchValues(rq.ctx, v, search, text, limit))
}

// searchValues returns up to limit matches. It also stops after maxSearchWork, or when ctx ends.
// Next is set if it has not examined all files.
func searchValues(ctx context.Context, v visible.View, s store.Search, text string, limit int) walkPart[match] {
	part := walkPart[match]{Rev: v.Applied(), Files: []match{}}
	sought := appendFolded(nil, []byte(text))
	var folded []byte
	work, restedAt, last := 0, 0, ""
	v.Search(s, func(f *store.File) bool {
		if work-restedAt >= searchBurst {
			wait.Sleep(ctx, searchRest*time.Duration((work-restedAt)/searchBurst))
			if restedAt = work; work >= maxSearchWork || ctx.Err() != nil {
				part.Next = last
				return false
			}
		}

		folded = appendFolded(folded[:0], f.Value)
		if before, _, found := bytes.Cut(folded, sought); found {
			if len(part.Files) == limit {
				part.Next = last
				return false
			}
			part.Files = append(part.Files, newMatch(f, utf8.RuneCount(before), utf8.RuneCount(sought)))
		}
		work, last = work+workPerFile+len(f.Value), f.Path
		return true
	})
	return part
}

// appendFolded appends a text in one letter case. That keeps the number of runes, but not of bytes.
func appendFolded(to, text []byte) []byte {
	for i := 0; i < len(text); {
		if c := text[i]; c < utf8.RuneSelf {
			if 'A' <= c && c <= 'Z' {
				c += 'a' - 'A'
			}
			to, i = append(to, c), i+1
			continue
		}
		r, size := utf8.DecodeRune(text[i:])
		// Going through upper case makes σ and ς equal, since both become Σ.
		to, i = utf8.AppendRune(to, unicode.ToLower(unicode.ToUpper(r))), i+size
	}
	return to
}

// The runes around a match. Few come before it, so that a narrow column still shows the match.
const (
	runesBefore = 12
	runesAfter  = 80
)

// newMatch describes a part of a file's value, whose offset and length count runes.
func newMatch(f *store.File, offset, length int) match {
	newline := []byte("\n")
	head, rest := cutRunes(f.Value, offset)
	found, rest := cutRunes(rest, length)
	m := match{Path: f.Path, Rev: f.Rev, Line: 1 + bytes.Count(head, newline), Match: string(found)}

	head = bytes.TrimLeft(head[bytes.LastIndex(head, newline)+1:], " \t")
	omitted, before := cutRunes(head, utf8.RuneCount(head)-runesBefore)
	if m.Before = string(before); len(omitted) > 0 {
		m.Before = "…" + m.Before
	}

	rest, _, _ = bytes.Cut(rest, newline)
	after, omitted := cutRunes(bytes.TrimSuffix(rest, []byte("\r")), runesAfter)
	if m.After = string(after); len(omitted) > 0 {
		m.After += "…"
	}
	return m
}

// cutRunes splits a text after at most n runes.
func cutRunes(text []byte, n int) (head, rest []byte) {
	end := 0
	for ; n > 0 && end < len(text); n-- {
		_, size := utf8.DecodeRune(text[end:])
		end += size
	}
	return text[:end], text[end:]
}
