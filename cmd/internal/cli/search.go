package cli

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
)

// A search shows its best matches, about one screen of them.
const (
	shownVerbs    = 5
	shownSections = 10
)

// The points of a match. A keyword in a heading gets more points than any number of keywords in a text.
const (
	headingPoints  = 1000 // for each keyword in the heading or the name
	coveragePoints = 500  // for a heading that has nothing but the keywords
	pagePoints     = 600  // for a page whose title has a keyword, or a section whose shortcut has only keywords
	contextPoints  = 400  // for each other keyword in the enclosing headings, or in the page's name and summary
	tutorialPoints = 300  // for a section of the tutorial, which is written for newcomers
	phrasePoints   = 100  // for a text that has the keywords next to each other
	textPoints     = 200  // for a text that has each keyword maxOccurrences times

	// maxOccurrences keeps a long text from outranking one that is about the keywords.
	maxOccurrences = 8

	// backgroundPoints puts the changelog and the pages for contributors after all other pages, unless the
	// keywords are the page's title.
	backgroundPoints = -1 << 20
)

// markdownLink matches a link, and captures its text and its target.
var markdownLink = lazy.Regexp(`\[([^\]]*)\]\(([^)]*)\)`)

// candidate is a verb, a topic or a section, as a search sees it.
type candidate struct{ name, heading, context, text string }

// score rates a candidate. It returns 0 if the candidate lacks one of the keywords.
func (q query) score(c candidate) (total int) {
	name, heading, context, text := splitWords(c.name), splitWords(c.heading), splitWords(c.context), splitWords(c.text)
	for _, k := range q {
		inName, _, _ := k.search(name)
		inHeading, _, _ := k.search(heading)
		inContext, _, _ := k.search(context)
		_, _, inText := k.search(text)
		if inName+inHeading+inContext+inText == noFit {
			return 0
		}
		total += max(headingPoints*int(max(inName, inHeading)), contextPoints*int(inContext)) / int(formFit)
		total += 1 + textPoints*int(min(inText, maxOccurrences*formFit))/int(maxOccurrences*formFit)/len(q)
	}
	if len(q) > 1 && q.isPhraseIn(text) {
		total += phrasePoints
	}
	return total + coveragePoints*max(q.coverage(name), q.coverage(heading))/100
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

// findFirst returns the index of the field that has the best match for the query's first keyword, or -1.
func (q query) findFirst(fields []string) int {
	var words []string
	var fieldOf []int
	for i, field := range fields {
		for _, word := range splitWords(field) {
			words, fieldOf = append(words, word), append(fieldOf, i)
		}
	}
	if best, at, _ := q[0].search(words); best > noFit {
		return fieldOf[at]
	}
	return -1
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
		if score := q.score(candidate{name: name, context: brief, text: text}); score > 0 && name != "" {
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
	for _, e := range readEntries(pages) {
		if e.path != "doc/commands/"+p.Name+".md" { // this page only repeats the verbs and topics
			found = append(found, q.searchPage(e)...)
		}
	}
	return found, nil
}

// searchPage returns the sections of a page that match. The first section stands for the page.
func (q query) searchPage(e entry) (found []match) {
	name := strings.TrimSuffix(strings.TrimPrefix(e.path, manualFolder), ".md")
	isBackground := strings.HasPrefix(name, "dev/") || name == "CHANGELOG"
	var enclosing []string // the headings, from the page's title downwards
	for _, s := range splitSections(visibleText(e.text)) {
		enclosing = enclosing[:min(len(enclosing), s.level-1)]
		_, body, _ := strings.Cut(s.text, "\n")

		// With the context, "python lock" finds the locks in the page about Python.
		address := e.path + "#" + s.anchor
		c := candidate{e.shortcuts[s.anchor], s.title, name + " " + strings.Join(enclosing, " "), body}
		if s.level == 1 {
			address, c.name, c.context = e.path, name, e.summary
		}
		enclosing = append(enclosing, s.title)

		if q.score(c) == 0 { // most sections need not go through the slow plainText
			continue
		}
		c.text = plainText(body)
		score, ofTitle := q.score(c), 0
		if score == 0 {
			continue
		}
		if s.level == 1 {
			ofTitle = q.coverage(splitWords(s.title))
		}
		if ofTitle > 0 || s.level > 1 && q.coverage(splitWords(c.name)) == 100 {
			score += pagePoints
		}
		if e.number != "" {
			score += tutorialPoints
		}
		if isBackground && ofTitle < 100 {
			score += backgroundPoints
		}
		found = append(found, match{Item{address, cmp.Or(q.excerpt(c.text), s.title)}, score})
	}
	return found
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
	q := parseQuery(words, p.Synonyms)
	if len(q) == 0 {
		return "", nil
	}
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
	isPlainWord := slices.Equal(splitWords(name), []string{name}) // safe to paste into a shell
	if list, err := p.search(name); err == nil && list != "" && isPlainWord {
		unknown.Hint = p.guessVerbs(name) + p.Name + " help " + name + " searches the manual"
	}
	return unknown
}
