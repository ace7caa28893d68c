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

// place is a position in one glob: the glob's tokens before index have matched.
type place struct{ glob, index int }

// prefix is the beginning of a path, with the positions that the globs can be at after matching it.
type prefix struct {
	text   string
	inName bool // text does not end with a slash
	places []place
}

// Examples returns a shortest path for each combination of globs for which some path matches exactly
// those globs. If there are too many combinations, it returns those with the shortest paths, and
// complete is false. The globs have to be valid: see store.Glob.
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

// tokenAt returns the next token to match at a position in a glob, or 0 at the end of that glob.
func (all patterns) tokenAt(p place) rune {
	if p.index == len(all[p.glob]) {
		return 0
	}
	return all[p.glob][p.index]
}

// step returns the positions in the globs after consuming c, sorted and without duplicates.
func (all patterns) step(from []place, c rune) (to []place) {
	add := func(p place) {
		// A duplicate can only be among the last three results, because from is sorted, and a position
		// advances by at most two tokens.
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

// nextCharacters returns the characters to try after a prefix: each literal that a glob expects next,
// one letter that represents all other characters, and a slash unless the prefix ends with one.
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

// ended returns a map key for the set of globs that have matched completely, or "" if none has.
func (all patterns) ended(places []place) string {
	var key []byte
	for _, p := range places {
		if all.tokenAt(p) == 0 {
			key = fmt.Append(key, p.glob, " ")
		}
	}
	return string(key)
}
