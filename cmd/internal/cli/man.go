package cli

import (
	"flag"
	"fmt"
	"strings"
)

const manName = "man"

// manVerb returns the verb for "make man". The list of verbs does not show it.
func (p *Program) manVerb() *Verb {
	flags := new(flag.FlagSet)
	markdown := flags.Bool("markdown", false, "print it in Markdown")
	return &Verb{
		Name: manName, Flags: flags,
		Brief: "print the manual page",
		Help: "Prints the manual page, which has the same texts as this help.\n\n    $ " + p.Name +
			" man | man -l -\n",
		Run: func([]string, []string) error {
			page := p.ManPage
			if *markdown {
				page = p.Markdown
			}
			_, err := fmt.Fprint(p.Out, page())
			return err
		},
	}
}

// programs lists all of Doozer's programs, with the sections of their manual pages.
var programs = []struct{ name, section string }{
	{"doozer", "1"},
	{"doozer-backup", "1"},
	{"doozer-etcd", "1"},
	{"doozerd", "8"},
}

// ManPage returns the manual page, in the language of troff.
func (p *Program) ManPage() string {
	section := "1"
	var others []string
	for _, other := range programs {
		if other.name == p.Name {
			section = other.section
		} else {
			others = append(others, fmt.Sprintf(".BR %s (%s)", escapeTroff(other.name), other.section))
		}
	}

	var b strings.Builder
	fmt.Fprintf(&b, ".TH %s %s \"\" Doozer \"Doozer Manual\"\n", strings.ToUpper(p.Name), section)
	fmt.Fprintf(&b, ".SH NAME\n%s \\- %s\n", escapeTroff(p.Name), escapeTroff(p.Brief))
	fmt.Fprintf(&b, ".SH SYNOPSIS\n.B %s\n%s\n.SH DESCRIPTION\n%s",
		escapeTroff(p.Name), escapeTroff(p.Usage), troffText(p.About))
	if len(p.Groups) > 0 {
		b.WriteString(".SH SUBCOMMANDS\n")
	}

	for _, g := range p.Groups {
		for _, v := range g.Verbs {
			own, common := p.flagsOf(v)
			fmt.Fprintf(&b, ".SS %s\n%s.\n.PP\n%s%s", escapeTroff(v.usage()), escapeTroff(capitalizeFirst(v.Brief)),
				troffText(v.Help), troffItems(own))
			if len(common) > 0 {
				fmt.Fprintf(&b, ".PP\nCommon flags: %s.\n", escapeTroff(strings.Join(common, ", ")))
			}
		}
	}

	for _, t := range p.allTopics() {
		fmt.Fprintf(&b, ".SH %s\n%s%s", strings.ToUpper(escapeTroff(t.Title)), troffText(t.Text), troffItems(t.Items))
		if t.Notes != "" {
			b.WriteString(".PP\n" + troffText(t.Notes))
		}
	}
	b.WriteString(".SH SEE ALSO\n" + strings.Join(others, ",\n") + "\n")
	return b.String()
}

// troffItems formats a list of items for a manual page.
func troffItems(items []Item) string {
	var b strings.Builder
	if len(items) > 0 {
		b.WriteString(".PP\n") // ends the indentation of a list
	}
	for _, it := range items {
		fmt.Fprintf(&b, ".TP\n.B %s\n%s\n", escapeTroff(it.Name),
			escapeTroff(strings.Join(strings.Fields(it.Text), " ")))
	}
	return b.String()
}

// troffText formats the text of a help for a manual page: paragraphs, lists whose items begin with
// "- ", and indented examples.
func troffText(text string) string {
	var b strings.Builder
	for i, part := range strings.Split(strings.Trim(text, "\n"), "\n\n") {
		switch {
		case strings.HasPrefix(part, "  "):
			fmt.Fprintf(&b, ".PP\n.nf\n%s\n.fi\n", escapeTroff(part))
		case strings.HasPrefix(part, "- "):
			for line := range strings.SplitSeq(part, "\n") {
				if item, begins := strings.CutPrefix(line, "- "); begins {
					b.WriteString(".IP \\(bu 2\n")
					line = item
				}
				b.WriteString(escapeTroff(strings.TrimSpace(line)) + "\n")
			}
		default:
			if i > 0 {
				b.WriteString(".PP\n")
			}
			b.WriteString(escapeTroff(part) + "\n")
		}
	}
	return b.String()
}

// escapeTroff escapes the characters that have a meaning in troff.
func escapeTroff(text string) string {
	text = strings.NewReplacer(`\`, `\e`, "-", `\-`).Replace(text)
	text = strings.ReplaceAll("\n"+text, "\n.", "\n\\&.")
	return strings.ReplaceAll(text, "\n'", "\n\\&'")[1:]
}
