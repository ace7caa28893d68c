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
		Help: wrapText("Without an argument, lists the subcommands. It also explains these topics: "+
			strings.Join(p.topicNames(), ", ")+".", screen) +
			"\n\n    $ " + p.Name + " help " + p.Groups[0].Verbs[0].Name + "\n",
		Run: func(args, _ []string) error {
			if len(args) > 1 {
				args = []string{strings.Join(args, " ")}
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
		v.Help += "\n" + wrapText("For other words, lists the subcommands, pages and sections that contain all of them, "+
			"also in another form or as a synonym. Matching headings come first. "+
			"The exit status is then 64, as for any unknown subcommand.", screen) +
			"\n\n    $ " + p.Name + " help rotate secret\n"
	}
	return v
}

// Help explains the verb, topic or page that words begin with, or searches for that word. Without
// words it explains the program.
func (p *Program) Help(out io.Writer, words []string) error {
	if len(words) > 0 && p.Manual != nil {
		page := pageAddress().FindStringSubmatch(words[0])
		switch {
		case page != nil:
			return p.printPage(out, page[1], page[2])
		case words[0] == manualTopic:
			return p.listPages(out)
		case asksForTutorial(words[0]):
			return p.listTutorial(out)
		}
	}

	if p.Next != "" && slices.Equal(words, []string{allTopic}) {
		_, err := io.WriteString(out, p.overviewText(true))
		return err
	}
	if len(words) > 0 && len(p.Groups) == 0 {
		return p.printTopic(out, strings.Join(words, " "))
	}

	// Without a terminal, list everything, because scripts and doozerd's completion read the list.
	text := p.overviewText(p.Width == 0)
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

// printTopic prints a topic of a program without verbs. name is the topic's name, or the beginning of
// any word in that name.
func (p *Program) printTopic(out io.Writer, name string) error {
	topics := slices.DeleteFunc(slices.Clone(p.Topics), func(t Topic) bool { return t.Name == "" })
	i := slices.IndexFunc(topics, func(t Topic) bool { return strings.EqualFold(t.Name, name) })
	if i < 0 {
		i = slices.IndexFunc(topics, func(t Topic) bool {
			return strings.Contains(" "+strings.ToLower(t.Name), " "+strings.ToLower(name))
		})
	}
	if i < 0 {
		return Usagef("there is no topic %.40q (there are: %s; %s prints all)",
			name, strings.Join(p.ownTopicNames(), ", "), p.helpForAll())
	}
	_, err := io.WriteString(out, topics[i].String())
	return err
}

// allTopic is the argument of "help" that prints the whole overview, in a program whose plain "help"
// shows only the first screen.
const allTopic = "all"

// helpForAll returns the command that prints the whole overview.
func (p *Program) helpForAll() string {
	if p.Next == "" {
		return p.Name + " help"
	}
	return p.Name + " help " + allTopic
}

// overviewText lists the verbs, or the flags of a program without verbs. A program that sets the field
// Next has a short first screen for newcomers: unless isWhole is true, only that screen is returned.
func (p *Program) overviewText(isWhole bool) string {
	text := fmt.Sprintf("%s: %s\n    %s %s\n\n", p.Name, p.Brief, p.Name, p.Usage)
	first, rest := p.flagsOverview()
	if len(p.Groups) > 0 {
		first, rest = p.verbsOverview()
	}
	if !isWhole && p.Next != "" {
		rest = ""
	}
	return text + first + rest
}

// flagsOverview returns the introduction of a program without verbs, and its topics.
func (p *Program) flagsOverview() (first, rest string) {
	first = p.About
	if p.Next != "" {
		first += "\n" + p.Next + "\n"
		rest = "\n" + wrapText(fmt.Sprintf(`"%s help <topic>" explains one of these: %s.`,
			p.Name, strings.Join(p.ownTopicNames(), ", ")), screen) + "\n"
	}
	for _, t := range p.Topics {
		if t.Name != "" {
			rest += fmt.Sprintf("\n%s:\n\n%s", t.Title, t.String())
		}
	}
	return first, rest
}

// verbsOverview returns the help text that lists the verbs by group. If the program has a short first
// screen (p.Next != ""), that screen shows one group, and the second result has the other groups.
// Otherwise the second result is empty.
func (p *Program) verbsOverview() (first, rest string) {
	width := 0
	for _, v := range p.allVerbs() {
		width = max(width, len(v.usage()))
	}
	var groups []string
	for _, g := range p.Groups {
		text := g.Title + "\n"
		for _, v := range g.Verbs {
			text += fmt.Sprintf("    %-*s %s\n", width, v.usage(), v.Brief)
		}
		groups = append(groups, text)
	}

	further := fmt.Sprintf("\"%s help <name>\" explains a subcommand, or a topic:\n%s.\n",
		p.Name, strings.Join(p.topicNames(), ", "))
	if p.Manual != nil {
		further += fmt.Sprintf("\"%s help <words>\" searches these and the manual.\n", p.Name)
	}
	if p.Next == "" {
		return strings.Join(groups, "") + "\n" + further, ""
	}
	return groups[0] + "\n" + p.Next + "\n" + further, "\n" + strings.Join(groups[1:], "")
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
	names := append([]string{flagsTopic}, p.ownTopicNames()...)
	if p.Manual != nil {
		names = append(names, tutorialTopic, manualTopic)
	}
	if p.Next != "" {
		names = append(names, allTopic)
	}
	return names
}

// ownTopicNames returns the names of the Topics that have one.
func (p *Program) ownTopicNames() (names []string) {
	for _, t := range p.Topics {
		if t.Name != "" {
			names = append(names, t.Name)
		}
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

// flagsOf returns the flags that are specific to a verb, and the names of the verb's flags that are
// among commonFlags.
func (p *Program) flagsOf(v *Verb) (own []Item, common []string) {
	known := p.commonFlags()
	visitListed(v.Flags, func(f *flag.Flag) {
		if slices.ContainsFunc(known, func(c *flag.Flag) bool { return c.Name == f.Name && c.Usage == f.Usage }) {
			common = append(common, "-"+f.Name)
		} else {
			own = append(own, flagItem(f))
		}
	})
	return own, common
}
