// Package overlap finds out how globs overlap. It follows all globs at once through all possible
// paths, character by character, and visits each combination of places in the globs once.
package overlap

import (
	"fmt"
	"slices"
	"unicode"
)

// maxPlaces limits the work to less than a second. The number of combinations can be exponential in
// the number of globs that have a wildcard in the middle.
const maxPlaces = 1 << 20

// anyDepth is the token for "**". All other tokens are the characters of a glob.
const anyDepth = -1

// place says that the tokens of a glob before an index have matched.
type place struct{ glob, index int }

// prefix is the beginning of a path, with the places that it reaches.
type prefix struct {
	text   string
	inName bool // it does not end with a slash
	places []place
}

// Examples returns a shortest path for each combination of globs that match the same path, while
// the others do not. If there are too many combinations, it returns those with the shortest paths,
// and complete is false. The globs have to be valid: see store.Glob.
func Examples(globs []string) (paths []string, complete bool) {
	all := make(patterns, len(globs))
	var start []place
	for i, glob := range globs {
		all[i] = tokenize(glob)
		start = append(start, place{i, 0})
	}

	queue := []prefix{{text: "/", places: all.step(start, '/')}}
	visited, found, work := make(map[string]bool), make(map[string]bool), 0
	for ; len(queue) > 0 && work < maxPlaces; queue = queue[1:] {
		from := queue[0]
		for _, c := range all.nextCharacters(from) {
			to := prefix{from.text + string(c), c != '/', all.step(from.places, c)}
			work += len(from.places)
			key := fmt.Sprint(to.inName, to.places)
			if len(to.places) == 0 || visited[key] {
				continue
			}
			visited[key], queue = true, append(queue, to)

			if ended := all.ended(to.places); to.inName && ended != "" && !found[ended] {
				found[ended], paths = true, append(paths, to.text)
			}
		}
	}
	return paths, len(queue) == 0
}

// patterns has the tokens of each glob.
type patterns [][]rune

func tokenize(glob string) (tokens []rune) {
	for _, c := range glob {
		if last := len(tokens) - 1; c == '*' && last >= 0 && isStar(tokens[last]) {
			tokens[last] = anyDepth
		} else {
			tokens = append(tokens, c)
		}
	}
	return tokens
}

func isStar(token rune) bool { return token == '*' || token == anyDepth }

// tokenAt returns the token that follows a place, or 0 at the end of its glob.
func (all patterns) tokenAt(p place) rune {
	if p.index == len(all[p.glob]) {
		return 0
	}
	return all[p.glob][p.index]
}

// step returns the places after a character, in order and each once.
func (all patterns) step(from []place, c rune) (to []place) {
	add := func(p place) {
		// The places of one glob come in order, and each adds itself or the two that follow it.
		if !slices.Contains(to[max(0, len(to)-3):], p) {
			to = append(to, p)
		}
	}
	for _, p := range from {
		switch token := all.tokenAt(p); {
		case token == anyDepth, token == '*' && c != '/':
		case token == c, token == '?' && c != '/':
			p.index++
		default:
			continue
		}
		if add(p); isStar(all.tokenAt(p)) { // a star may match nothing
			add(place{p.glob, p.index + 1})
		}
	}
	return to
}

// nextCharacters returns the characters that are worth trying after a prefix: one that stands for
// all that no glob expects, and the expected ones. No name is empty.
func (all patterns) nextCharacters(from prefix) []rune {
	var expected []rune
	for _, p := range from.places {
		if token := all.tokenAt(p); token > 0 && token != '*' && token != '?' && token != '/' {
			expected = append(expected, token)
		}
	}
	slices.Sort(expected)
	expected = slices.Compact(expected)

	other := 'x'
	for !unicode.IsLetter(other) || slices.Contains(expected, other) {
		other++
	}
	if from.inName {
		expected = append(expected, '/')
	}
	return append([]rune{other}, expected...)
}

// ended returns a key for the globs that are at their end, or "" if there are none.
func (all patterns) ended(places []place) string {
	var key []byte
	for _, p := range places {
		if all.tokenAt(p) == 0 {
			key = fmt.Append(key, p.glob, " ")
		}
	}
	return string(key)
}
