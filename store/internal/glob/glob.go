// Package glob matches paths with patterns. Package store describes the patterns, and checks them.
package glob

import (
	"math"
	"strings"

	"github.com/ha/doozer/internal/sys/work"
)

// Pattern is a compiled pattern. It is immutable. The zero Pattern matches nothing.
type Pattern struct {
	text   string
	prefix string     // the part before the first wildcard
	rest   *Automaton // the rest, from the first wildcard on; nil if there is none
	all    bool       // the rest is "**"
	name   bool       // the rest is "*"
	tree   bool       // the pattern matches the path prefix, and all paths below it
	cost   Cost
}

// Cost is a class of patterns, by the work that they can cause.
type Cost uint8

// The classes of patterns, from the cheapest to the most costly.
const (
	Free     Cost = iota // the only wildcard, if any, is a "*" or "**" at the end
	Ordinary             // at most ordinaryWildcards wildcards, and ordinaryTokens tokens from the first one on
	Costly
	Costs // the number of classes
)

const (
	ordinaryWildcards = 4
	ordinaryTokens    = 127
)

// Cost returns the class of the pattern.
func (p *Pattern) Cost() Cost { return p.cost }

// costOf returns the class of a pattern whose tokens from the first wildcard on are rest.
func costOf(rest string) Cost {
	wildcards := 0
	for i := range len(rest) {
		if IsWildcard(rest[i]) {
			wildcards++
		}
	}
	switch {
	case len(rest) == 1 && rest[0] != QuestionMark:
		return Free
	case wildcards <= ordinaryWildcards && len(rest) <= ordinaryTokens:
		return Ordinary
	}
	return Costly
}

// Compile compiles a pattern. It does not check it.
func Compile(pattern string) Pattern {
	p := Pattern{text: pattern, prefix: pattern}
	if i := strings.IndexAny(pattern, "?*"); i >= 0 {
		p.prefix = pattern[:i]
		p.rest = newAutomaton(Tokenize(pattern), i)
		p.cost = costOf(p.rest.whole[i:])
		p.name = pattern[i:] == "*"
		p.all = len(pattern)-i >= 2 && strings.Trim(pattern[i:], "*") == ""
	}
	return p
}

// CompileTree returns the pattern that matches a path other than "/", and all paths below it. No text
// compiles to that pattern. Its tokens are the path and two DoubleStars, so they differ from those of every
// other pattern, and an index of tokens finds it for each of its matches. Rest has no
// states for it, so a walk cannot use it.
func CompileTree(path string) Pattern {
	tokens := path + string([]byte{DoubleStar, DoubleStar})
	return Pattern{text: path, prefix: path, tree: true, rest: &Automaton{whole: tokens}}
}

// IsTree reports whether the pattern is from CompileTree.
func (p *Pattern) IsTree() bool { return p.tree }

// String returns the pattern as it was written.
func (p *Pattern) String() string { return p.text }

// Prefix returns the part before the first wildcard.
func (p *Pattern) Prefix() string { return p.prefix }

// Tokens returns the result of Tokenize for the pattern.
func (p *Pattern) Tokens() string {
	if p.rest == nil {
		return p.text
	}
	return p.rest.whole
}

// Rest returns the automaton for the part from the first wildcard on, or nil if the pattern has
// none.
func (p *Pattern) Rest() *Automaton { return p.rest }

// Match reports whether the pattern matches the whole path.
func (p *Pattern) Match(path string) bool {
	matches, _ := p.MatchWithin(path, math.MaxInt)
	return matches
}

// MatchWithin is Match for a caller with a budget. It also returns the most steps that the automaton takes
// for the path. If these exceed the budget, it does not compare, and matches is false. A path without the
// prefix takes no steps, and neither does a pattern whose only wildcard is a "*" or "**" at its end.
func (p *Pattern) MatchWithin(path string, budget int) (matches bool, steps int) {
	if !strings.HasPrefix(path, p.prefix) || p.text == "" {
		return false, 0
	}
	text := path[len(p.prefix):]
	switch {
	case p.tree:
		return text == "" || text[0] == '/', 0
	case p.rest == nil || p.all:
		return p.all || text == "", 0
	case p.name:
		return strings.IndexByte(text, '/') < 0, 0
	}
	if steps = p.rest.words * (len(text) + 1); steps > budget {
		return false, steps
	}
	var few [4]uint64
	set := p.rest.begin(&few)
	return p.rest.Step(set, text) && p.rest.Accepts(set), steps
}

// Below reports whether the pattern matches some of the paths that begin with the text dir, such as
// "/a/", and whether it matches all of them. The answer is conservative: some may be true although no
// path matches, and all may be false although every path matches.
func (p *Pattern) Below(dir string) (some, all bool) {
	if len(dir) < len(p.prefix) {
		return strings.HasPrefix(p.prefix, dir), false
	}
	if p.rest == nil || !strings.HasPrefix(dir, p.prefix) {
		return false, false
	}
	if p.tree {
		isInside := len(dir) > len(p.prefix) && dir[len(p.prefix)] == '/'
		return isInside || dir == p.prefix, isInside
	}
	if p.all {
		return true, true
	}
	var few [4]uint64
	set := p.rest.begin(&few)
	if !p.rest.Step(set, dir[len(p.prefix):]) {
		return false, false
	}
	return true, p.rest.acceptsAll(set)
}

// begin returns the set of start states. It uses few as the storage if the set fits.
func (m *Automaton) begin(few *[4]uint64) []uint64 {
	set := few[:]
	if m.words > len(few) {
		set = make([]uint64, m.words)
	}
	set = set[:m.words]
	m.Start(set)
	return set
}

// acceptsAll reports whether set contains the state before a "**" at the end of the pattern, so
// that any text matches.
func (m *Automaton) acceptsAll(set []uint64) bool {
	last := m.tokens - 1
	return set[last/64]&m.double[last/64]>>(last%64)&1 == 1
}

// Automaton matches one pattern of literals, "?", "*" and "**". It advances all states at once, one
// bit each, so the time is proportional to the length of the text for every pattern. State i means
// that the tokens before number i have matched. An Automaton is immutable.
type Automaton struct {
	whole  string // the tokens of the whole pattern, including its prefix
	tokens int
	words  int         // the length of a set of states, in 64-bit words
	row    [256]uint16 // for each byte value, its row in the table bits
	bits   []uint64    // bits[r*words+w]: the states whose token is the byte of row r, word w
	one    []uint64    // the states whose token is "?"
	after  []uint64    // the states that directly follow a "?"
	star   []uint64    // the states whose token is "*"
	double []uint64    // the states whose token is "**"
}

// newAutomaton returns the automaton for the tokens of a pattern from number first on.
func newAutomaton(whole string, first int) *Automaton {
	tokens := whole[first:]
	m := &Automaton{whole: whole, tokens: len(tokens), words: len(tokens)/64 + 1}
	m.bits = make([]uint64, m.words) // row 0: bytes that are not in the pattern
	m.one, m.after = make([]uint64, m.words), make([]uint64, m.words)
	m.star, m.double = make([]uint64, m.words), make([]uint64, m.words)
	for i := range len(tokens) {
		set := m.one
		switch t := tokens[i]; t {
		case QuestionMark:
			m.after[(i+1)/64] |= 1 << ((i + 1) % 64)
		case Star:
			set = m.star
		case DoubleStar:
			set = m.double
		default:
			set = m.literalStates(t)
		}
		set[i/64] |= 1 << (i % 64)
	}
	return m
}

// literalStates returns the set of states whose token is the byte c, which is a row of m.bits. It adds
// the row if necessary.
func (m *Automaton) literalStates(c byte) []uint64 {
	if m.row[c] == 0 {
		m.row[c] = uint16(len(m.bits) / m.words)
		m.bits = append(m.bits, make([]uint64, m.words)...)
	}
	at := int(m.row[c]) * m.words
	return m.bits[at : at+m.words]
}

// Each token of a pattern is one byte: either a literal, or one of these wildcards.
const (
	QuestionMark = '?'
	Star         = '*'
	DoubleStar   = 0xff // a byte that never occurs in UTF-8
)

// IsWildcard reports whether a token is not a literal.
func IsWildcard(token byte) bool {
	return token == QuestionMark || token == Star || token == DoubleStar
}

// Tokenize replaces each run of two or more stars by one DoubleStar.
func Tokenize(pattern string) (tokens string) {
	if !strings.Contains(pattern, "**") {
		return pattern
	}
	b := make([]byte, 0, len(pattern))
	for i := range len(pattern) {
		if c := pattern[i]; c == Star && i > 0 && pattern[i-1] == Star {
			b[len(b)-1] = DoubleStar
		} else {
			b = append(b, c)
		}
	}
	return string(b)
}

// Continues reports whether a byte of UTF-8 continues a character.
func Continues(c byte) bool { return c&0xc0 == 0x80 }

// Words returns how many uint64 words a bit set of the automaton's states needs.
func (m *Automaton) Words() int { return m.words }

// Start initializes the bit set to the states that are active before any text is read. len(set) must be
// m.Words().
func (m *Automaton) Start(set []uint64) {
	clear(set)
	set[0] = 1 | (m.star[0]|m.double[0])&1<<1
}

// Step advances set over text. It reports whether any state is left.
func (m *Automaton) Step(set []uint64, text string) bool {
	for i := 0; i < len(text); i++ {
		if m.stepByte(set, text[i]) == 0 {
			work.Count(m.words * (i + 1))
			return false
		}
	}
	work.Count(m.words * len(text))
	return true
}

// stepByte advances set over a byte. A "?" matches the first byte of a character, and the state after it
// stays active during the character's remaining bytes.
func (m *Automaton) stepByte(set []uint64, c byte) (left uint64) {
	row := int(m.row[c]) * m.words
	// masks for the states that depend on the kind of byte
	inName, begins, continues := ^uint64(0), ^uint64(0), uint64(0)
	switch {
	case c == '/':
		inName, begins = 0, 0
	case Continues(c):
		begins, continues = 0, ^uint64(0)
	}

	var moved, skipped uint64 // bits that are carried from the word below
	for w, now := range set {
		move := now & (m.bits[row+w] | m.one[w]&begins)
		next := move<<1 | moved | now&(m.double[w]|m.star[w]&inName|m.after[w]&continues) | skipped
		skip := next & (m.double[w] | m.star[w]) // a star may match nothing; two stars are never neighbours
		next |= skip << 1
		moved, skipped = move>>63, skip>>63
		set[w] = next
		left |= next
	}
	return left
}

// Accepts reports whether set contains the state after the last token.
func (m *Automaton) Accepts(set []uint64) bool {
	return set[m.tokens/64]>>(m.tokens%64)&1 == 1
}
