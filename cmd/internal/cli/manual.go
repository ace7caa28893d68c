package cli

import (
	"fmt"
	"io"
	"io/fs"
	"regexp"
	"strings"
)

// manualTopic is the topic of the help that lists the pages of the manual.
const manualTopic = "manual"

var (
	// pageAddress matches a page and its section, as links, messages and alerts name them.
	pageAddress = regexp.MustCompile(`^(?:.*doc/|\.\./)?([^#]+\.md)(?:#(.*))?$`)

	headingLine = regexp.MustCompile(`^(#+) +(.*)`)
	notInAnchor = regexp.MustCompile(`[^\p{L}\p{N} _-]`)

	// renamedHeading matches a heading, and below it the anchors that earlier releases print for it.
	renamedHeading = regexp.MustCompile(`(?m)^(#+ +(.*)\n)(<a id=".*"></a>)\n`)

	// hiddenComment matches a comment for tests or generators, on its own line or within one.
	hiddenComment = regexp.MustCompile(`(?m)^<!--.*-->\n| <!--.*?-->`)
)

// listPages prints the name and the title of each page of the manual.
func (p *Program) listPages(out io.Writer) error {
	var pages []Item
	err := fs.WalkDir(p.Manual, ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || p.Moved[name] != "" {
			return err
		}
		text, err := fs.ReadFile(p.Manual, name)
		pages = append(pages, Item{Name: "doc/" + name, Text: titleOf(string(text))})
		return err
	})
	if err != nil {
		return err
	}
	_, err = fmt.Fprintf(out, "\"%s help <page>\" prints a page of the manual, and <page>#<heading> a section.\n\n%s",
		p.Name, formatColumns(pages))
	return err
}

// printPage prints a page of the manual, or its section if anchor is not "". For a page that has
// moved into another one, it prints all of its text there, since its headings may have changed.
func (p *Program) printPage(out io.Writer, name, anchor string) error {
	if place, hasMoved := p.Moved[name]; hasMoved {
		name, anchor, _ = strings.Cut(place, "#")
	}
	page, err := fs.ReadFile(p.Manual, name)
	if err != nil {
		return Usagef("the manual has no page %.80q (%s help %s lists them)", name, p.Name, manualTopic)
	}
	text := renamedHeading.ReplaceAllString(string(page), "$1")
	text = hiddenComment.ReplaceAllString(text, "")
	if anchor != "" {
		text = sectionOf(text, currentAnchor(string(page), anchor))
	}
	if text == "" {
		return Usagef("the page has no section %.80q (%s help doc/%s prints all)", anchor, p.Name, name)
	}
	_, err = io.WriteString(out, text)
	return err
}

// titleOf returns the first heading of a page.
func titleOf(page string) string {
	for line := range strings.Lines(page) {
		heading := headingLine.FindStringSubmatch(line)
		if heading != nil {
			return heading[2]
		}
	}
	return ""
}

// sectionOf returns the section of a page that an anchor names, with its subsections, or "".
func sectionOf(page, anchor string) string {
	var section strings.Builder
	level, inCode := 0, false
	for line := range strings.Lines(page) {
		heading := headingLine.FindStringSubmatch(line)
		switch {
		case strings.HasPrefix(line, "```"):
			inCode = !inCode
		case heading == nil || inCode:
		case len(heading[1]) <= level:
			return section.String()
		case level == 0 && anchorOf(heading[2]) == anchor:
			level = len(heading[1])
		}
		if level > 0 {
			section.WriteString(line)
		}
	}
	return section.String()
}

// currentAnchor translates the former anchor of a renamed heading, and returns any other unchanged.
func currentAnchor(page, anchor string) string {
	for _, renamed := range renamedHeading.FindAllStringSubmatch(page, -1) {
		if strings.Contains(renamed[3], `<a id="`+anchor+`">`) {
			return anchorOf(renamed[2])
		}
	}
	return anchor
}

// anchorOf returns the name of a heading in links.
func anchorOf(heading string) string {
	return strings.ReplaceAll(notInAnchor.ReplaceAllString(strings.ToLower(heading), ""), " ", "-")
}
