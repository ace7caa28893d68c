package cli

import (
	"fmt"
	"io"
	"path"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
)

// The topics of the help that list pages of the manual.
const (
	manualTopic   = "manual"   // all pages
	tutorialTopic = "tutorial" // the numbered pages
)

// indexPath is the page that puts the other pages in order. Each of its sections is a part of the manual, with
// a table row for each page. The rows of the tutorial begin with a number.
const indexPath = manualFolder + "README.md"

// indexRow matches a table row, and captures its number, if any, and its next two cells.
var indexRow = lazy.Regexp(`(?m)^\|(?: (\d+) \|)?([^|\n]*)\|([^|\n]*)`)

// part is a section of the index.
type part struct {
	title   string
	entries []entry
}

// entry is a page as the index lists it.
type entry struct {
	page
	number  string // the page's position in the tutorial, or ""
	summary string

	// shortcuts has the texts of the index's links to sections of the page, by their anchors.
	shortcuts map[string]string
}

// label returns the page's title, after its number.
func (e entry) label() string {
	if e.number == "" {
		return titleOf(e.text)
	}
	return e.number + ". " + titleOf(e.text)
}

// readIndex returns each page once, in the order of the index. The last part has the pages that the index lacks.
func readIndex(pages []page) (parts []part) {
	unlisted := slices.Clone(pages)
	takePage := func(path string) (page, bool) {
		i := slices.IndexFunc(unlisted, func(p page) bool { return p.path == path })
		if i < 0 {
			return page{}, false
		}
		found := unlisted[i]
		unlisted = slices.Delete(unlisted, i, i+1)
		return found, true
	}

	index, _ := takePage(indexPath)
	shortcuts := readShortcuts(index.text)
	for _, s := range splitSections(index.text) {
		parts = append(parts, part{title: s.title})
		entries := &parts[len(parts)-1].entries
		for _, row := range indexRow().FindAllStringSubmatch(s.text, -1) {
			for _, link := range markdownLink().FindAllStringSubmatch(row[2], -1) {
				if found, ok := takePage(path.Join(path.Dir(indexPath), link[2])); ok {
					*entries = append(*entries, entry{found, row[1], strings.TrimSpace(plainText(row[3])), shortcuts[found.path]})
				}
			}
		}
	}

	rest := part{title: "Further pages"}
	for _, p := range unlisted {
		rest.entries = append(rest.entries, entry{page: p})
	}
	return slices.DeleteFunc(append(parts, rest), func(p part) bool { return p.entries == nil })
}

// readShortcuts returns the texts of the index's links to sections, by their pages and anchors.
func readShortcuts(index string) map[string]map[string]string {
	shortcuts := map[string]map[string]string{}
	for _, link := range markdownLink().FindAllStringSubmatch(index, -1) {
		if target, anchor, ok := strings.Cut(link[2], "#"); ok {
			target = path.Join(path.Dir(indexPath), target)
			if shortcuts[target] == nil {
				shortcuts[target] = map[string]string{}
			}
			shortcuts[target][anchor] = link[1]
		}
	}
	return shortcuts
}

// readEntries returns the entries of all parts.
func readEntries(pages []page) (entries []entry) {
	for _, part := range readIndex(pages) {
		entries = append(entries, part.entries...)
	}
	return entries
}

// listPages prints the name and the title of each page of the manual, part by part.
func (p *Program) listPages(out io.Writer) error {
	pages, err := p.readPages()
	if err != nil {
		return err
	}
	var text strings.Builder
	fmt.Fprintf(&text, "\"%s help <page>\" prints a page of the manual, and <page>#<heading> a section.\n", p.Name)
	for _, part := range readIndex(pages) {
		var items []Item
		for _, e := range part.entries {
			items = append(items, Item{e.path, e.label()})
		}
		fmt.Fprintf(&text, "\n%s:\n%s", part.title, formatColumns(items))
	}
	_, err = io.WriteString(out, text.String())
	return err
}

// asksForTutorial reports whether words are a common name for a tutorial, and nothing else.
func asksForTutorial(words string) bool {
	names := []string{tutorialTopic, "tutorials", "getting started", "get started", "quick start", "quickstart", "introduction"}
	return slices.Contains(names, strings.Join(withoutFillers(splitWords(words)), " "))
}

// listTutorial prints the numbered pages, with their summaries.
func (p *Program) listTutorial(out io.Writer) error {
	pages, err := p.readPages()
	if err != nil {
		return err
	}
	var items []Item
	for _, e := range readEntries(pages) {
		if e.number != "" {
			items = append(items, Item{e.path, e.label() + ": " + e.summary})
		}
	}
	if items == nil {
		return p.listPages(out)
	}
	_, err = fmt.Fprintf(out, "The tutorial follows the README, which is its page 1. Read it in this order:\n\n%s\n"+
		"Begin with \"%[2]s help %s\".\n\"%[2]s help %[4]s\" lists all pages.\n",
		formatColumns(items), p.Name, items[0].Name, manualTopic)
	return err
}
