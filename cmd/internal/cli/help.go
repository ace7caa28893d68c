package cli

import (
	"flag"
	"fmt"
	"io"
	"slices"
	"strings"
)

func (p *Program) helpVerb() *Verb {
	v := &Verb{
		Name: "help", Args: "[subcommand]", Max: 1, Flags: new(flag.FlagSet),
		Brief: "list the subcommands, or explain one",
		Help: wrapText("Without an argument, lists all subcommands. It also explains these topics: "+
			strings.Join(p.topicNames(), ", ")+".", screen) +
			"\n\n    $ " + p.Name + " help " + p.Groups[0].Verbs[0].Name + "\n",
		Run: func(args, _ []string) error {
			if len(args) > 1 {
				return p.printMatches(p.Out, strings.Join(args, " "))
			}
			return p.Help(p.Out, args)
		},
		Complete: func(args []string, _ string) ([]string, Completion) {
			if len(args) > 0 {
				return nil, Words
			}
			return append(p.topicNames(), p.verbNames()...), Words
		},
	}
	if p.Manual != nil {
		v.Args, v.Max, v.Brief = "[words]", -1, "list the subcommands, explain one, or search the manual"
		v.Help += "\n" + wrapText("For other words, lists the subcommands, pages and sections that contain all of them. "+
			"The exit status is then 64, as for any unknown subcommand.", screen) +
			"\n\n    $ " + p.Name + " help rotate secret\n"
	}
	return v
}

// Help explains the verb, topic or page that words begin with, or searches for that word. Without
// words it explains the program.
func (p *Program) Help(out io.Writer, words []string) error {
	if len(words) > 0 && p.Manual != nil {
		page := pageAddress.FindStringSubmatch(words[0])
		switch {
		case page != nil:
			return p.printPage(out, page[1], page[2])
		case words[0] == manualTopic:
			return p.listPages(out)
		}
	}

	if len(words) > 0 && len(p.Groups) == 0 {
		return p.printTopic(out, strings.Join(words, " "))
	}

	text := p.overviewText()
	if len(words) > 0 {
		for _, t := range p.allTopics() {
			if t.Name == words[0] {
				_, err := io.WriteString(out, t.String())
				return err
			}
		}
		v := p.LookupVerb(words[0])
		if v == nil {
			return p.printMatches(out, words[0])
		}
		text = fmt.Sprintf("%s %s: %s\n\n%s", p.Name, v.usage(), v.Brief, v.Help)
		own, common := p.flagsOf(v)
		if len(own) > 0 {
			text += "\nFlags:\n\n" + formatColumns(own)
		}
		if len(common) > 0 {
			text += "\n" + wrapText(fmt.Sprintf("Common flags: %s (%s help flags).",
				strings.Join(common, ", "), p.Name), screen) + "\n"
		}
	}
	_, err := io.WriteString(out, text)
	return err
}

// printTopic prints a topic of a program without verbs. Its name can have several words, so a part
// of it is enough.
func (p *Program) printTopic(out io.Writer, name string) error {
	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t Topic) bool { return t.Name == "" })
	i := slices.IndexFunc(topics, func(t Topic) bool { return strings.EqualFold(t.Name, name) })
	if i < 0 {
		i = slices.IndexFunc(topics, func(t Topic) bool {
			return strings.Contains(" "+strings.ToLower(t.Name), " "+strings.ToLower(name))
		})
	}
	if i < 0 {
		return Usagef("there is no topic %.40q (there are: %s; %s help prints all)",
			name, strings.Join(p.topicNames()[1:], ", "), p.Name)
	}
	_, err := io.WriteString(out, topics[i].String())
	return err
}

// overviewText lists all verbs, or the flags of a program without verbs.
func (p *Program) overviewText() string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s: %s\n    %s %s\n\n", p.Name, p.Brief, p.Name, p.Usage)
	if len(p.Groups) == 0 {
		b.WriteString(p.About)
		for _, t := range p.Topics {
			if t.Name != "" {
				fmt.Fprintf(&b, "\n%s:\n\n%s", t.Title, t.String())
			}
		}
		return b.String()
	}

	width := 0
	for _, v := range p.allVerbs() {
		width = max(width, len(v.usage()))
	}

	for _, g := range p.Groups {
		b.WriteString(g.Title + "\n")
		for _, v := range g.Verbs {
			fmt.Fprintf(&b, "    %-*s %s\n", width, v.usage(), v.Brief)
		}
	}
	fmt.Fprintf(&b,
		"\n\"%s help <name>\" explains a subcommand, or a topic:\n%s.\n", p.Name, strings.Join(p.topicNames(), ", "))
	if p.Manual != nil {
		fmt.Fprintf(&b, "\"%s help <words>\" searches these and the manual.\n", p.Name)
	}
	return b.String()
}

// verbNames returns the names that people type: all except the verb for the manual page.
func (p *Program) verbNames() (names []string) {
	for _, v := range p.allVerbs() {
		if v.Name != manName {
			names = append(names, v.Name)
		}
	}
	return names
}

const flagsTopic = "flags"

// topicNames returns the names of everything that the help explains besides verbs.
func (p *Program) topicNames() []string {
	names := []string{flagsTopic}
	for _, t := range p.Topics {
		if t.Name != "" {
			names = append(names, t.Name)
		}
	}
	if p.Manual != nil {
		names = append(names, manualTopic)
	}
	return names
}

// allTopics returns all topics, beginning with the flags of all verbs and the flags that several
// verbs share.
func (p *Program) allTopics() []Topic {
	if len(p.Groups) == 0 {
		return p.Topics
	}
	items := FlagItems(p.Flags)
	for _, f := range p.commonFlags() {
		items = append(items, flagItem(f))
	}
	slices.SortFunc(items, func(a, b Item) int { return strings.Compare(a.Name, b.Name) })
	flags := Topic{
		Name: flagsTopic, Title: "Flags", Items: items, Notes: p.Hint,
		Text: "Flags go before or after the subcommand. After -- everything is an argument.\n",
	}
	return append([]Topic{flags}, p.Topics...)
}

// flagsOf returns the flags that a verb has for itself, and the names of the common ones that it
// has.
func (p *Program) flagsOf(v *Verb) (own []Item, common []string) {
	known := p.commonFlags()
	v.Flags.VisitAll(func(f *flag.Flag) {
		if slices.ContainsFunc(known, func(c *flag.Flag) bool { return c.Name == f.Name && c.Usage == f.Usage }) {
			common = append(common, "-"+f.Name)
		} else {
			own = append(own, flagItem(f))
		}
	})
	return own, common
}
