package cli

import (
	"fmt"
	"strings"

	"github.com/ha/doozer/internal/text/lazy"
)

// Markdown returns the program's page in doc/commands, which has the texts of its help.
func (p *Program) Markdown() string {
	m := newMarkdownPage(p)
	m.block("<!-- \"make man\" writes this page from the program's help. Change the texts there. -->")
	m.block("# " + p.Name)
	m.block(m.inline(capitalizeFirst(p.Brief)) + ".")
	m.codeBlock(p.Name + " " + p.Usage)
	m.text(p.About)
	m.contents()

	for _, g := range p.Groups {
		m.block("## " + groupTitle(g))
		for _, v := range g.Verbs {
			m.verb(v)
		}
	}

	for _, t := range p.allTopics() {
		m.block("## " + t.Title)
		m.text(t.Text)
		m.table(t.Items)
		m.text(t.Notes)
	}
	return strings.Join(m.blocks, "\n\n") + "\n"
}

// markdownPage is a page that is being written.
type markdownPage struct {
	p      *Program
	links  map[string]string // the anchors of commands, such as "doozer set" and "doozer help exit"
	blocks []string
}

func newMarkdownPage(p *Program) *markdownPage {
	m := &markdownPage{p: p, links: map[string]string{}}
	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			to := anchor(p.Name + " " + v.Name)
			m.links[p.Name+" "+v.Name], m.links[p.Name+" help "+v.Name] = to, to
		}
	}
	for _, t := range p.allTopics() {
		m.links[p.Name+" help "+t.Name] = anchor(t.Title)
	}
	return m
}

func (m *markdownPage) block(text string) { m.blocks = append(m.blocks, text) }

// contents adds a table of the verbs, and a line with the topics.
func (m *markdownPage) contents() {
	for _, g := range m.p.Groups {
		rows := []string{"| " + groupTitle(g) + " | |", "|---|---|"}
		for _, v := range g.Verbs {
			link := fmt.Sprintf("[`%s`](%s)", v.Name, m.links[m.p.Name+" "+v.Name])
			rows = append(rows, tableRow(link, m.inline(v.Brief)))
		}
		m.block(strings.Join(rows, "\n"))
	}

	var topics []string
	for _, t := range m.p.allTopics() {
		topics = append(topics, fmt.Sprintf("[%s](%s)", t.Title, anchor(t.Title)))
	}
	m.block(strings.Join(append(topics, "[The other programs](README.md)"), " · "))
}

func (m *markdownPage) verb(v *Verb) {
	m.block("### " + m.p.Name + " " + v.Name)
	m.codeBlock(m.p.Name + " " + v.usage())
	m.text(v.Help)
	own, common := m.p.flagsOf(v)
	m.table(own)
	if len(common) > 0 {
		m.block("[Common flags](#flags): `" + strings.Join(common, "`, `") + "`.")
	}
}

// text adds the text of a help: paragraphs, lists whose items begin with "- ", and indented
// examples.
func (m *markdownPage) text(text string) {
	parts := strings.Split(strings.Trim(text, "\n"), "\n\n")
	for i := 0; i < len(parts); i++ {
		switch part := parts[i]; {
		case part == "":
		case strings.HasPrefix(part, "  "):
			// An example can contain an empty line.
			for ; i+1 < len(parts) && indentOf(parts[i+1]) == indentOf(part); i++ {
				part += "\n\n" + parts[i+1]
			}
			m.codeBlock(strings.ReplaceAll("\n"+part, "\n"+indentOf(part), "\n")[1:])
		case strings.HasPrefix(part, "- "):
			items := strings.Split(part[len("- "):], "\n- ")
			for j, item := range items {
				items[j] = "- " + m.inline(item)
			}
			m.block(strings.Join(items, "\n"))
		default:
			m.block(m.inline(part))
		}
	}
}

func (m *markdownPage) codeBlock(code string) { m.block("```\n" + code + "\n```") }

// table adds flags, variables or exit statuses with their explanations.
func (m *markdownPage) table(items []Item) {
	if len(items) == 0 {
		return
	}
	head := "name"
	switch first := items[0].Name[0]; {
	case first == '-':
		head = "flag"
	case '0' <= first && first <= '9':
		head = "status"
	}

	rows := []string{tableRow(head, "meaning"), "|---|---|"}
	for _, it := range items {
		rows = append(rows, tableRow("`"+strings.ReplaceAll(it.Name, ", ", "`, `")+"`", m.inline(it.Text)))
	}
	m.block(strings.Join(rows, "\n"))
}

// manualAddress is the prefix with which help texts refer to a page of the manual.
const manualAddress = `"doozer help doc/`

var (
	// helpWord matches a word with the punctuation around it. A quotation, a JSON object and an output
	// flag such as "-o json" count as one word each.
	helpWord = lazy.Regexp(`(\(*)("[^"]+"|'[^']+'|\{\S+\}|-o json|-o raw|\S+?)([.,:;)]*)( |$)`)

	// codeWord matches what a user types: a flag, path, variable, placeholder, glob or URL.
	codeWord = lazy.Regexp(`^(--?[a-z]|--$|[/~{'])|[_<*$=\\[]|://`)
)

// inline converts prose to one line of Markdown. Help texts have no markup, so inline guesses which
// words are code.
func (m *markdownPage) inline(text string) string {
	var b strings.Builder
	for _, parts := range helpWord().FindAllStringSubmatch(strings.Join(strings.Fields(text), " "), -1) {
		b.WriteString(parts[1] + m.word(parts[2]) + parts[3] + parts[4])
	}
	return b.String()
}

func (m *markdownPage) word(word string) string {
	if page, ok := strings.CutPrefix(word, manualAddress); ok {
		page = strings.TrimSuffix(page, `"`)
		return fmt.Sprintf("[%s](../%s)", page, page)
	}

	quoted := len(word) > 2 && word[0] == '"' && word[len(word)-1] == '"'
	if quoted {
		word = word[1 : len(word)-1]
	}
	switch {
	case quoted && m.links[word] != "":
		return fmt.Sprintf("[`%s`](%s)", word, m.links[word])
	case quoted || codeWord().MatchString(word):
		return "`" + word + "`"
	}
	return word
}

func tableRow(name, text string) string {
	escape := strings.NewReplacer("|", `\|`).Replace
	return "| " + escape(name) + " | " + escape(text) + " |"
}

func groupTitle(g Group) string { return strings.TrimSuffix(g.Title, ":") }

// indentOf returns the spaces with which text begins.
func indentOf(text string) string { return text[:len(text)-len(strings.TrimLeft(text, " "))] }

// anchor returns the link to a heading, as GitHub derives it.
func anchor(heading string) string {
	return "#" + strings.NewReplacer(" ", "-", "'", "", ",", "").Replace(strings.ToLower(heading))
}
