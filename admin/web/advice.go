package web

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noshell"
)

// adviceBlocks splits advice into its sentences and its blocks of commands. Each block gets one
// Copy button.
func adviceBlocks(advice string) []api.AdviceLine {
	return joinCommands(api.AdviceLines(advice), func(_, _ string) bool { return true })
}

// applianceAdviceBlocks is like adviceBlocks. On an appliance, the page puts a note with a link
// below each block that needs one, so commands with different notes stay apart.
func applianceAdviceBlocks(advice string) []api.AdviceLine {
	return joinCommands(noshell.Lines(noshell.Advice("", advice)), func(block, command string) bool {
		return noshell.WayOf(block) == noshell.WayOf(command) && noshell.IsRemote(block) == noshell.IsRemote(command)
	})
}

// joinCommands appends each command to the block before it, if it fits there.
func joinCommands(lines []api.AdviceLine, fits func(block, command string) bool) (joined []api.AdviceLine) {
	for _, line := range lines {
		last := len(joined) - 1
		followsCommand := line.Command && last >= 0 && joined[last].Command
		if followsCommand && fits(joined[last].Text, line.Text) {
			joined[last].Text += "\n" + line.Text
		} else {
			joined = append(joined, line)
		}
	}
	return joined
}
