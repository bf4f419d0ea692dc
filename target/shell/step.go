package shell

import "strings"

// commandIndent starts each line of a message that is a command.
const commandIndent = "  "

// Step returns a sentence and the commands that it introduces. Each command is on its own line,
// indented by two spaces. The caller quotes the arguments. Text that follows a step must start on a
// new line, as it does with Steps and Append.
func Step(text string, commands ...string) string {
	return text + ":\n" + commandIndent + strings.Join(commands, "\n"+commandIndent)
}

// Steps joins steps and sentences.
func Steps(steps ...string) string { return strings.Join(steps, "\n") }

// Append adds a clause to a message: after a semicolon, or on a new line if the message may end
// with a command.
func Append(message, clause string) string {
	if HasCommand(message) {
		return Steps(message, clause)
	}
	return message + "; " + clause
}

// CutCommand returns a line of a message without the indentation of a command, and reports whether
// the line is a command.
func CutCommand(line string) (text string, isCommand bool) {
	return strings.CutPrefix(line, commandIndent)
}

// HasCommand reports whether message contains a step.
func HasCommand(message string) bool { return strings.Contains(message, ":\n"+commandIndent) }

// OneLine joins the lines of a message that contains steps, for a log line or a table cell. It
// returns other messages unchanged.
func OneLine(message string) string {
	if !HasCommand(message) {
		return message
	}
	return strings.NewReplacer(":\n"+commandIndent, ": ", "\n"+commandIndent, "; ", "\n", "; ").Replace(message)
}
