package cli

import (
	"cmp"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
)

// manualFolder is the place of Program.Manual in the repository.
const manualFolder = "doc/"

var (
	// pageAddress matches a page and its section, as links, messages and alerts name them.
	pageAddress = lazy.Regexp(`^(?:.*doc/|(?:\.\./)+)?([^#]+\.md)(?:#(.*))?$`)

	headingLine = lazy.Regexp(`^(#+) +(.*)`)
	notInAnchor = lazy.Regexp(`[^\p{L}\p{N} _-]`)

	// hiddenComment matches a comment for tests or generators, on its own line or within one.
	hiddenComment = lazy.Regexp(`(?m)^<!--.*-->\n| <!--.*?-->`)
)

// page is a page of the manual. path is relative to the repository's root.
type page struct{ path, text string }

// readPages returns all pages that have not moved.
func (p *Program) readPages() (pages []page, err error) {
	err = fs.WalkDir(p.Manual, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || p.Moved[name] != "" {
			return err
		}
		text, err := fs.ReadFile(p.Manual, name)
		pages = append(pages, page{manualFolder + name, string(text)})
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("reading the manual: %w", err)
	}
	for _, path := range slices.Sorted(maps.Keys(p.Outside)) {
		pages = append(pages, page{path, p.Outside[path]})
	}
	return pages, nil
}

// currentPlace translates a manual page and anchor that may have moved into their present location. If
// the whole page has become a section of another page, it returns that section's anchor, since the old
// headings may have changed.
func (p *Program) currentPlace(name, anchor string) (newName, newAnchor string) {
	if place, hasMoved := p.Moved[name+"#"+anchor]; hasMoved {
		newName, newAnchor, _ = strings.Cut(place, "#")
		return newName, newAnchor
	}
	newName, newAnchor, _ = strings.Cut(p.Moved[name], "#")
	return cmp.Or(newName, name), cmp.Or(newAnchor, anchor)
}

// printPage prints a page of the manual, or its section if anchor is not "".
func (p *Program) printPage(out io.Writer, name, anchor string) error {
	name, anchor = p.currentPlace(name, anchor)
	pages, err := p.readPages()
	if err != nil {
		return err
	}
	i := slices.IndexFunc(pages, func(page page) bool { return strings.TrimPrefix(page.path, manualFolder) == name })
	if i < 0 {
		return Usagef("the manual has no page %.80q (%s help %s lists them)", name, p.Name, manualTopic)
	}

	text := visibleText(pages[i].text)
	if anchor != "" {
		text = sectionOf(text, anchor)
	}
	if text == "" {
		return Usagef("the page has no section %.80q (%s help %s prints all)", anchor, p.Name, pages[i].path)
	}
	_, err = io.WriteString(out, wrapProse(alignTables(text), p.Width))
	return err
}

// lineStart matches the indentation of a line, including a list marker such as "- " or "1. ".
var lineStart = lazy.Regexp(`^ *(?:- |\d+\. )?`)

// wrapProse breaks the paragraphs and lists of a page between words, unless width is 0. Code, which
// people copy, headings and tables keep their lines.
func wrapProse(page string, width int) string {
	var b strings.Builder
	inCode := false
	for line := range strings.Lines(page) {
		start := lineStart().FindString(line)
		rest := line[len(start):]
		if strings.HasPrefix(rest, "```") {
			inCode = !inCode
		}
		if width == 0 || inCode || strings.HasPrefix(line, "    ") || strings.IndexAny(rest, "#|") == 0 {
			b.WriteString(line)
			continue
		}
		indent := "\n" + strings.Repeat(" ", len(start))
		b.WriteString(start + strings.ReplaceAll(wrapText(rest, width-len(start)), "\n", indent) + "\n")
	}
	return b.String()
}

// visibleText returns a page without its comments, which a browser hides too.
func visibleText(page string) string { return hiddenComment().ReplaceAllString(page, "") }

// titleOf returns the first heading of a page.
func titleOf(page string) string {
	for line := range strings.Lines(page) {
		heading := headingLine().FindStringSubmatch(line)
		if heading != nil {
			return heading[2]
		}
	}
	return ""
}

// section is the text from a heading to the next one of any level.
type section struct {
	level         int
	title, anchor string
	text          string // the section's Markdown, including its heading
}

// splitSections returns the sections of a page. A repeated anchor gets a number, as on GitHub.
func splitSections(page string) (sections []section) {
	inCode, uses := false, map[string]int{}
	for line := range strings.Lines(page) {
		if strings.HasPrefix(line, "```") {
			inCode = !inCode
		}
		if heading := headingLine().FindStringSubmatch(line); heading != nil && !inCode {
			anchor := anchorOf(heading[2])
			uses[anchor]++
			if uses[anchor] > 1 {
				anchor = fmt.Sprintf("%s-%d", anchor, uses[anchor]-1)
			}
			sections = append(sections, section{level: len(heading[1]), title: heading[2], anchor: anchor})
		}
		if len(sections) > 0 {
			sections[len(sections)-1].text += line
		}
	}
	return sections
}

// sectionOf returns the section of a page that an anchor names, with its subsections, or "".
func sectionOf(page, anchor string) string {
	var text strings.Builder
	level := 0
	for _, s := range splitSections(page) {
		if s.level <= level {
			break
		}
		if s.anchor == anchor {
			level = s.level
		}
		if level > 0 {
			text.WriteString(s.text)
		}
	}
	return text.String()
}

// anchorOf returns the name of a heading in links.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor().ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}
