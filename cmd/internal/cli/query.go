package cli

import (
	"slices"
	"strings"
	"unicode"
)

// This file decides where the words of a search occur in a text. search.go ranks the texts.

// fit says how well a word of a text matches a keyword, in percent.
type fit int

const (
	noFit          fit = 0
	shortPrefixFit fit = 1  // "cas" in "case", which is usually an accident
	prefixFit      fit = 60 // "config" in "configuration"
	synonymFit     fit = 80
	formFit        fit = 100 // the word itself, or a grammatical form of it
)

// minStem is the least length of a prefix or a stem, so that "CA" does not find "can".
const minStem = 3

// fillers are the words of a question that say nothing about its subject.
var fillers = strings.Fields(`a an the my your our i we you it its this is are be was has have do does can should
	how what why where which when who to of for in on at from with and or`)

// keyword is a word of a search.
type keyword struct {
	typed string         // in lower case, and without punctuation
	parts int            // the number of words that punctuation has joined, as in "max-wait"
	fits  map[string]fit // the whole words that match
}

// query has the keywords of a search, all of which have to occur.
type query []keyword

// parseQuery returns the keywords in text. Program.Synonyms describes synonyms.
func parseQuery(text string, synonyms map[string]string) (q query) {
	for _, field := range withoutFillers(strings.Fields(strings.ToLower(text))) {
		words := splitWords(field)
		if len(words) == 0 {
			continue
		}
		k := keyword{typed: strings.Join(words, ""), parts: len(words), fits: map[string]fit{}}
		for _, stem := range stemsOf(k.typed) {
			k.addForms(stem, formFit)
			for synonym := range strings.FieldsSeq(synonyms[stem]) {
				k.addForms(synonym, synonymFit)
			}
		}
		if len(q) > 0 { // "back up" also finds "backup"
			before := q[len(q)-1]
			before.addForms(before.typed+k.typed, formFit)
			k.addForms(before.typed+k.typed, formFit)
		}
		q = append(q, k)
	}
	return q
}

// splitWords returns the words of a text in lower case, without punctuation.
func splitWords(text string) []string {
	return strings.FieldsFunc(strings.ToLower(text), func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) })
}

// withoutFillers returns the words that are not fillers, or all words if each is a filler.
func withoutFillers(words []string) []string {
	rest := slices.DeleteFunc(slices.Clone(words), func(word string) bool { return slices.Contains(fillers, word) })
	if len(rest) == 0 {
		return words
	}
	return rest
}

// formsOf returns a word, and the forms that English derives from it. Some of them do not exist, which does no harm.
func formsOf(stem string) []string {
	forms := []string{stem, stem + "s"}
	if len(stem) < minStem {
		return forms
	}
	last, root := stem[len(stem)-1:], strings.TrimSuffix(stem, "e")
	forms = append(forms, root+"ed", root+"ing", root+"ion", stem+last+"ed", stem+last+"ing")
	if root, ok := strings.CutSuffix(stem, "y"); ok {
		return append(forms, root+"ies", root+"ied")
	}
	if slices.ContainsFunc([]string{"ss", "sh", "ch", "x"}, func(end string) bool { return strings.HasSuffix(stem, end) }) {
		return append(forms, stem+"es")
	}
	return forms
}

// stemsOf is the inverse of formsOf: it returns the words of which word can be a form, including word itself.
func stemsOf(word string) []string {
	const maxEnding = len("ning") // as in "running"
	stems := []string{word}
	for end := max(minStem, len(word)-maxEnding); end < len(word); end++ {
		for _, stem := range []string{word[:end], word[:end] + "e", word[:end] + "y"} {
			if slices.Contains(formsOf(stem)[1:], word) {
				stems = append(stems, stem)
			}
		}
	}
	return stems
}

// addForms lets the forms of a word match the keyword.
func (k keyword) addForms(stem string, f fit) {
	for _, form := range formsOf(stem) {
		k.fits[form] = max(k.fits[form], f)
	}
}

// matchStart returns how well the keyword matches the beginning of words, and how many words the match has. It can
// have several: "rollback" finds "roll back".
func (k keyword) matchStart(words []string) (f fit, length int) {
	first := words[0]
	if f := k.fits[first]; f > noFit {
		return f, 1
	}
	if strings.HasPrefix(k.typed, first) && (k.parts > 1 || len(first) > 1) {
		for n := 2; n <= min(max(k.parts, 2), len(words)); n++ {
			if k.fits[strings.Join(words[:n], "")] == formFit && (k.parts > 1 || len(words[1]) > 1) {
				return formFit, n
			}
		}
	}
	switch {
	case len(k.typed) < minStem || !strings.HasPrefix(first, k.typed):
		return noFit, 0
	case len(k.typed) == minStem:
		return shortPrefixFit, 1
	}
	return prefixFit, 1
}

// search returns the best fit of the keyword in words, the position of its first occurrence, and the sum of all fits.
func (k keyword) search(words []string) (best fit, at int, sum fit) {
	for i := range words {
		f, _ := k.matchStart(words[i:])
		if sum += f; f > best {
			best, at = f, i
		}
	}
	return best, at, sum
}

// coverage returns the percentage of a heading's words that match a keyword. Fillers do not count.
func (q query) coverage(heading []string) int {
	heading = withoutFillers(heading)
	covered := 0
	for i := 0; i < len(heading); {
		length := 0
		for _, k := range q {
			if f, n := k.matchStart(heading[i:]); f > shortPrefixFit {
				length = max(length, n)
			}
		}
		covered, i = covered+length, i+max(length, 1)
	}
	return 100 * covered / max(len(heading), 1)
}

// isPhraseIn reports whether the keywords occur in words in their order, with only fillers between them.
func (q query) isPhraseIn(words []string) bool {
	words = withoutFillers(words)
	beginsAt := func(i int) bool {
		for _, k := range q {
			if i == len(words) {
				return false
			}
			f, n := k.matchStart(words[i:])
			if i += n; f == noFit {
				return false
			}
		}
		return true
	}
	for i := range words {
		if beginsAt(i) {
			return true
		}
	}
	return false
}
