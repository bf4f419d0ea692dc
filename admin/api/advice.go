package api

import (
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Step returns advice that consists of a sentence and the commands that it introduces. Each command
// is on its own line, indented by two spaces, so that a terminal user can paste it and the pages
// can offer to copy it. The caller quotes the arguments.
func Step(text string, commands ...string) string { return shell.Step(text, commands...) }

// Steps joins several pieces of advice.
func Steps(steps ...string) string { return shell.Steps(steps...) }

// AdviceLine is a sentence or a command in a piece of advice.
type AdviceLine struct {
	Text    string
	Command bool
}

// AdviceLines splits advice into its sentences and commands.
func AdviceLines(advice string) (lines []AdviceLine) {
	for line := range strings.Lines(advice) {
		if text, isCommand := shell.CutCommand(strings.TrimSuffix(line, "\n")); text != "" {
			lines = append(lines, AdviceLine{text, isCommand})
		}
	}
	return lines
}

// QuotaAction returns the advice for a group that is at or near its quota.
func QuotaAction(group string) string {
	return Step("replication pauses at the quota, and resumes below it; delete snapshots, shorten retention at a node, or raise the quota", "weir group quota "+shell.Word(group)+" BYTES")
}

// FullNodeAction is the advice for a machine or group that a full provider node holds up. Only a
// node knows the sizes of all machines.
var FullNodeAction = Step("free space at the provider, and replication resumes automatically; to see how, run on a provider node", "weir status")

// Obstacle returns the text of a field that says why an operation waits. Its first line is the
// cause, and the other lines are advice.
func Obstacle(cause, advice string) string {
	return strings.TrimSuffix(strings.Join(strings.Fields(cause), " ")+"\n"+advice, "\n")
}

// CauseAndAdvice returns the Obstacle that an error stands for.
func CauseAndAdvice(err error) string {
	p := ProblemOf(err)
	return Obstacle(p.Cause(), p.Action)
}

// SplitObstacle is the inverse of Obstacle.
func SplitObstacle(text string) (cause, advice string) {
	cause, advice, _ = strings.Cut(text, "\n")
	return strings.TrimSuffix(cause, ":"), advice // a stored first line may introduce a command
}
