package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"

	"github.com/ha/doozer/internal/text/lazy"
)

// A search shows its best matches, about one screen of them.
const (
	shownVerbs    = 5
	shownSections = 10
)

// The weights of a match. Each occurrence in a text counts 1, up to maxOccurrences, so that a long
// text does not outrank one that is about the word.
const (
	nameWeight     = 20
	titleWeight    = 10
	maxOccurrences = 8

	wholeWeight   = 1 << 16          // the bonus for matching whole words, which outweighs the others
	developWeight = -2 * wholeWeight // the penalty for a section in doc/dev
)

// markdownLink matches a link, and captures its text.
var markdownLink = lazy.Regexp(`\[([^\]]*)\]\([^)]*\)`)

// query holds the words of a search, each in lower case, without punctuation, and with a leading space.
type query []string

func parseQuery(text string) (q query) {
	for word := range strings.FieldsSeq(text) {
		if word = searchable(word); word != " " {
			q = append(q, word)
		}
	}
	return q
}

// searchable returns the words of a text in lower case, without punctuation, each after a space.
func searchable(text string) string {
	isSeparator := func(r rune) bool { return !unicode.IsLetter(r) && !unicode.IsDigit(r) }
	return " " + strings.Join(strings.FieldsFunc(strings.ToLower(text), isSeparator), " ")
}

// countWord counts the words of a searchable text that begin with word. If word is very short, it has to
// match as a whole, so that "CA" does not find "can".
func countWord(text, word string) int {
	const minPrefix = 3
	if len(strings.TrimSpace(word)) < minPrefix {
		return strings.Count(text+" ", word+" ")
	}
	return strings.Count(joinCompound(text, word), word)
}

// joinCompound joins two adjacent words in text wherever together they spell word: "roll back" becomes
// "rollback".
func joinCompound(text, word string) string {
	const minPart = 2
	for at := len(" ") + minPart; at <= len(word)-minPart; at++ {
		text = strings.ReplaceAll(text, word[:at]+" "+word[at:], word)
	}
	return text
}

// hasWholeWords reports whether text contains each word of the query, alone or with a grammatical
// suffix: "lock" matches "locking", but "cas" does not match "case".
func (q query) hasWholeWords(text string) bool {
	text = searchable(text) + " "
	for _, word := range q {
		joined := joinCompound(text, word)
		has := func(ending string) bool { return strings.Contains(joined, word+ending+" ") }
		if !slices.ContainsFunc([]string{"", "s", "d", "ed", "ing", "ion"}, has) {
			return false
		}
	}
	return true
}

// rank returns the score by which results are sorted. It adds a bonus if the query matches whole words.
func (q query) rank(name, title, text string) int {
	score := q.score(name, title, text)
	if score > 0 && q.hasWholeWords(name+" "+title+" "+text) {
		score += wholeWeight
	}
	return score
}

// score rates an entry of the help. It returns 0 if the entry lacks one of the words.
func (q query) score(name, title, text string) (total int) {
	name, title, text = searchable(name), searchable(title), searchable(text)
	rate := func(word string) int {
		return nameWeight*min(countWord(name, word), 1) + titleWeight*min(countWord(title, word), 1) +
			min(countWord(text, word), maxOccurrences)
	}
	for _, word := range q {
		points := rate(word)
		if points == 0 {
			return 0
		}
		total += points
	}

	phrase := strings.Join(q, "")
	if len(q) > 1 {
		total += len(q) * rate(phrase)
	}
	if joinCompound(title, phrase) == phrase {
		total += titleWeight
	}
	return total
}

// excerpt returns a part of text that fits next to a name. It is around the first match, if any.
func (q query) excerpt(text string) string {
	const wordsBefore, omitted = 2, "..."
	words := strings.Fields(text)
	first := q.findFirst(words)
	if first > wordsBefore {
		words = append([]string{omitted}, words[first-wordsBefore:]...)
	}
	line, _, isCut := strings.Cut(wrapText(strings.Join(words, " "), screen-maxColumn-len(" "+omitted)), "\n")
	if isCut {
		return line + " " + omitted
	}
	return line
}

// findFirst returns the index in words of the first match for the query's first word, or -1. It prefers
// the match of a whole word to that of a prefix.
func (q query) findFirst(words []string) int {
	for i := range words {
		next := strings.Join(words[i+1:min(i+2, len(words))], "")
		if q[:1].hasWholeWords(words[i]+" "+next) && !q[:1].hasWholeWords(next) {
			return i
		}
	}
	return slices.IndexFunc(words, func(word string) bool { return countWord(searchable(word), q[0]) > 0 })
}

// markup matches code, and the signs of bold type and tables outside of code.
var markup = lazy.Regexp("(?m)^```(?s:.*?)^```|^    .*|`[^`\n]*`|" + `\*\*|\||---+:?`)

// plainText returns Markdown without its markup. Globs and pipes in code stay as they are.
func plainText(text string) string {
	return markup().ReplaceAllStringFunc(markdownLink().ReplaceAllString(text, "$1"), func(found string) string {
		switch found[0] {
		case ' ':
			return found
		case '`':
			if _, code, isFenced := strings.Cut(found, "\n"); isFenced { // the first line names the language
				found = code
			}
			return strings.ReplaceAll(strings.Trim(found, "`"), `\|`, "|")
		case '|':
			return " "
		}
		return ""
	})
}

// match is a result of a search. "help" with the match's Name prints the text that was found.
type match struct {
	Item
	score int
}

// searchVerbs returns the verbs and topics that match.
func (p *Program) searchVerbs(q query) (found []match) {
	add := func(name, brief, text string) {
		if score := q.rank(name, brief, text); score > 0 && name != "" {
			found = append(found, match{Item{name, brief}, score})
		}
	}
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			add(v.Name, v.Brief, v.Help+formatColumns(FlagItems(v.Flags)))
		}
	}
	for _, t := range p.allTopics() {
		add(t.Name, t.Title, t.String())
	}
	return found
}

// searchManual returns the pages and sections that match.
func (p *Program) searchManual(q query) (found []match, err error) {
	pages, err := p.readPages()
	if err != nil {
		return nil, err
	}
	for _, page := range pages {
		if page.path == "doc/commands/"+p.Name+".md" { // this page only repeats the verbs and topics
			continue
		}
		for _, s := range splitSections(visibleText(page.text)) {
			address, name := page.path+"#"+s.anchor, ""
			if s.level == 1 {
				address, name = page.path, strings.TrimSuffix(strings.TrimPrefix(page.path, "doc/"), ".md")
			}
			_, body, _ := strings.Cut(s.text, "\n")
			body = plainText(body)

			// With the page's path, "python lock" finds the locks in the page about Python.
			score := q.rank(name, s.title, page.path+" "+body)
			if score == 0 {
				continue
			}
			if strings.HasPrefix(page.path, "doc/dev/") && (s.level > 1 || searchable(s.title) != strings.Join(q, "")) {
				score += developWeight
			}
			found = append(found, match{Item{address, cmp.Or(q.excerpt(body), s.title)}, score})
		}
	}
	return found, nil
}

// formatMatches lists the best matches below a title, or returns "" if there are none.
func formatMatches(title string, found []match, limit int) string {
	if len(found) == 0 {
		return ""
	}
	slices.SortStableFunc(found, func(a, b match) int { return cmp.Compare(b.score, a.score) })
	if len(found) > limit {
		title += fmt.Sprintf(" (%d of %d; more words narrow the search)", limit, len(found))
		found = found[:limit]
	}
	var items []Item
	for _, m := range found {
		items = append(items, m.Item)
	}
	return title + ":\n" + formatColumns(items) + "\n"
}

// search returns the list of what the help and the manual have about some words, or "". A program
// without a manual has no search.
func (p *Program) search(words string) (string, error) {
	if p.Manual == nil {
		return "", nil
	}
	q := parseQuery(words)
	sections, err := p.searchManual(q)
	if err != nil {
		return "", err
	}
	return formatMatches("Subcommands and topics", p.searchVerbs(q), shownVerbs) +
		formatMatches("Manual", sections, shownSections), nil
}

// printMatches prints the search results for words that do not name a verb. Even if it finds something,
// it returns a usage error, without a text, because scripts use the exit status of "help NAME" to test
// whether a verb exists.
func (p *Program) printMatches(out io.Writer, words string) error {
	list, err := p.search(words)
	if err != nil {
		return err
	}
	if list == "" {
		return p.noMatches(words)
	}
	if verb := p.ownVerb(words); verb != "" {
		list += "See also: " + verb + ". "
	}
	_, err = fmt.Fprintf(out, "%s\"%s help <name>\" prints each of these.\n", list, p.Name)
	return cmp.Or[error](err, UsageError(""))
}

// noMatches returns the error for words that are neither a verb nor in the manual.
func (p *Program) noMatches(words string) HintedError {
	switch {
	case p.Manual == nil:
		return p.unknownVerb(words)
	case len(strings.Fields(words)) > 1:
		return HintedError{Usagef("found nothing about %.80q in the manual", words), "try fewer words"}
	}
	return HintedError{
		Usagef("there is no subcommand %s, and the manual has nothing about it", words),
		p.guessVerbs(words) + p.Name + " help lists the subcommands",
	}
}

// suggestSearch returns the error for a command with an unknown verb. The error only suggests the search
// command, and prints no results, since an error is one line, and a script would take a list on standard
// output for the result.
func (p *Program) suggestSearch(name string) error {
	unknown := p.unknownVerb(name)
	isPlainWord := searchable(name) == " "+name // safe to paste into a shell
	if list, err := p.search(name); err == nil && list != "" && isPlainWord {
		unknown.Hint = p.guessVerbs(name) + p.Name + " help " + name + " searches the manual"
	}
	return unknown
}
