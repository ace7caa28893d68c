package printed

import (
	"regexp"
	"slices"
	"strings"
)

// setupCommand matches a command that creates a cluster, a member, a user, a setting, a key, a service,
// an object of Kubernetes or a first value, or that imports files.
var setupCommand = regexp.MustCompile(strings.Join([]string{
	`doozerd (init|join|cluster-file|roll|-may-bootstrap)\b`,
	`doozer( -\S+ \S+)* (user (add|join|rule \S+ (read|write|none))|members add|put /ctl/\S+|add|import|client-file) `,
	`doozer-(backup|etcd) import `,
	`openssl (req |rand .*>)`,
	`(^|sudo )install |systemctl (enable|daemon-reload)|>>?(client\b|\S*\.conf\b|\.gitignore)`,
	`helm (install|upgrade) |kubectl (create|apply|scale) `,
}, "|"))

// changesNothing matches a preview, and a synopsis with its placeholders.
var changesNothing = regexp.MustCompile(` -dry-run| <[a-z][^<>]*>| \[[a-z]+\]| DIR\|`)

// SetupScripts returns a shell script for each block of a page that sets something up. A block without
// prompts is such a script. Of a block with the prompt "$ ", only the commands that set something up count,
// because the others show their effect.
func SetupScripts(page string) (scripts []string) {
	isSetup := func(line string) bool { return setupCommand.MatchString(line) && !changesNothing.MatchString(line) }
	for _, lines := range shellBlocks(page) {
		var typed []string
		for _, line := range lines {
			if command, ok := strings.CutPrefix(line, "$ "); ok {
				typed = append(typed, command)
			}
		}
		if typed != nil {
			lines = slices.DeleteFunc(typed, func(line string) bool { return !isSetup(line) })
		}
		if slices.ContainsFunc(lines, isSetup) {
			scripts = append(scripts, strings.Join(lines, "\n")+"\n")
		}
	}
	return scripts
}

// shellBlocks returns the lines, without their indentation, of each block that is indented, or is fenced
// for a shell or for no language.
func shellBlocks(page string) (blocks [][]string) {
	var block []string
	isFenced, language := false, ""
	for line := range strings.SplitSeq(page+"\n", "\n") {
		text := strings.TrimSpace(line)
		name, isFence := strings.CutPrefix(text, "```")
		if !isFence && (isFenced || strings.HasPrefix(line, "    ")) {
			block = append(block, text)
			continue
		}
		if block != nil && slices.Contains([]string{"", "sh", "bash", "shell", "console"}, language) {
			blocks = append(blocks, block)
		}
		block, language = nil, ""
		if isFenced = isFence && !isFenced; isFenced {
			language = name
		}
	}
	return blocks
}
