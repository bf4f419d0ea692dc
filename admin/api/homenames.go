package api

import (
	"regexp"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// HomeName is the name under which users know a group.
type HomeName struct {
	Title string // GATEWAY/GROUP at the group's home
	// InCommands is set if every daemon finds the group by its title, so that a command may use it.
	InCommands bool
}

// HomeNames maps the internal names of groups to the names that users know. The internal names are
// a group's UUID, and the form GATEWAY-GROUP, which the cluster's record or a gateway of the standby
// site gets when the plain name is taken. A HomeNames is never modified, and may be nil.
type HomeNames map[string]HomeName

// namedGroup matches a noun that introduces a group, and the name after it.
var namedGroup = regexp.MustCompile(`\b([Gg]roup|machine) ([\w./-]*\w)`)

// Replace returns a message with the internal names replaced. It changes only names that follow a
// noun such as "group", and whole arguments of weir commands, so paths stay as they are.
func (n HomeNames) Replace(message string) string {
	if len(n) == 0 || !strings.Contains(message, "-") { // every internal name has a dash
		return message
	}

	lines := strings.Split(message, "\n")
	for i, line := range lines {
		if command, isCommand := shell.CutCommand(line); !isCommand {
			lines[i] = namedGroup.ReplaceAllStringFunc(line, n.replacePhrase)
		} else if strings.HasPrefix(command, "weir ") {
			lines[i] = n.replaceArguments(line)
		}
	}

	return strings.Join(lines, "\n")
}

func (n HomeNames) replacePhrase(phrase string) string {
	match := namedGroup.FindStringSubmatch(phrase)
	noun, name := match[1], match[2]
	home, known := n[name]
	if !known {
		return phrase
	}

	if noun == "machine" {
		noun = "group"
	}
	return noun + " " + home.Title
}

func (n HomeNames) replaceArguments(command string) string {
	words := strings.Split(command, " ")
	for i, word := range words {
		if home := n[word]; home.InCommands {
			words[i] = shell.Word(home.Title)
		}
	}
	return strings.Join(words, " ")
}
