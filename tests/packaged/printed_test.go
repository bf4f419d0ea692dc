package packaged

import (
	"slices"
	"strings"
)

// The headings of the printed steps.
const (
	withMultipath = "Linux with dm-multipath"
	overISCSI     = "Linux over iSCSI"
	overNBD       = "Linux over NBD"

	toRemove  = "Remove the old attachment"
	toPrepare = "Prepare the host"
	toAttach  = "Attach the volume"
	toFormat  = "Create a file system"
	toMount   = "Mount the volume"
	toDetach  = "Detach the volume"
)

// printed is a part of a command's output. The lines below a heading are indented further than it.
type printed []string

func printedBy(output string) printed {
	return slices.DeleteFunc(strings.Split(output, "\n"), func(line string) bool { return strings.TrimSpace(line) == "" })
}

func indentation(line string) int { return len(line) - len(strings.TrimLeft(line, " ")) }

// below returns the lines below the first heading that starts with the given words, or nil.
func (p printed) below(heading string) printed {
	start := slices.IndexFunc(p, func(line string) bool { return strings.HasPrefix(strings.TrimSpace(line), heading) })
	if start < 0 {
		return nil
	}
	end := start + 1
	for end < len(p) && indentation(p[end]) > indentation(p[start]) {
		end++
	}
	return p[start+1 : end]
}

// paste runs the commands below a path of headings, as they were printed, up to the next heading.
func (h *host) paste(p printed, headings ...string) {
	h.t.Helper()
	h.runPrinted(h.commandsOf(p, headings...))
}

// follow runs the first printed command that starts with the given words, and returns its output.
func (h *host) follow(output, words string) string {
	h.t.Helper()
	for line := range strings.Lines(output) {
		if command := strings.TrimSpace(line); strings.HasPrefix(command, words) {
			return h.run(command)
		}
	}

	h.t.Fatalf("no printed command starts with %q:\n%s", words, output)
	return ""
}

// attachAsPrinted runs the blocks of one recipe that attach and mount its volumes.
func (h *host) attachAsPrinted(recipe printed) {
	h.t.Helper()
	for _, block := range []string{toPrepare, toAttach, toFormat, toMount} {
		required := block == toAttach || block == toMount
		if required || len(recipe.below(block)) > 0 {
			h.paste(recipe, block)
		}
	}
}

// runPrinted stops at the first command that fails. Like a login shell, it ignores the failures
// inside a pipeline.
func (h *host) runPrinted(commands []string) {
	h.t.Helper()
	h.run("set +o pipefail; cd\n" + strings.Join(commands, "\n"))
}

func (h *host) commandsOf(p printed, headings ...string) []string {
	h.t.Helper()
	commands := p
	for _, heading := range headings {
		commands = commands.below(heading)
	}

	if len(commands) == 0 {
		h.t.Fatalf("no commands are printed below %q:\n%s", headings, strings.Join(p, "\n"))
	}
	if end := slices.IndexFunc(commands, func(line string) bool { return indentation(line) < indentation(commands[0]) }); end > 0 {
		commands = commands[:end]
	}
	return slices.Clone(commands)
}
