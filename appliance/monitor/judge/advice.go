package judge

import (
	"slices"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// PurgedText says what it means that a group was purged. It follows the group's name.
const PurgedText = "was purged at the provider: it has no recovery points, and its writes are on this gateway only"

// PurgedAction returns the advice for a purged group with the given volumes.
func PurgedAction(group string, volumes []string) string {
	remove := "weir group delete " + shell.Word(group) + " --yes"
	if len(volumes) == 0 {
		return api.Step("to remove the empty group", remove)
	}
	commands := []string{"weir group create NEW"}
	for _, v := range volumes[:min(len(volumes), describe.NamesMax)] {
		commands = append(commands, "weir volume move "+shell.Word(v)+" --group NEW")
	}
	return api.Step("to protect its volumes again, move each of them to another group", commands...)
}

func addDiskAdvice(g api.Group, volumes []string, othersHaveDisks bool) string {
	var add []string
	for _, v := range volumes[:min(len(volumes), describe.NamesMax)] {
		add = append(add, shell.Join("weir", "disk", "add", v, "raw", "/path/to/"+v+".img"))
	}

	mark := api.Step("if the group needs no standby disks"+onGateway(g), "weir group standby none "+shell.Word(g.Name))
	if othersHaveDisks {
		words := []string{"weir", "group", "standby", api.StandbyRequired, g.Name}
		for _, v := range slices.Concat(g.Standby.Except, volumes) {
			words = append(words, "--except", v)
		}
		mark = api.Step("if a volume needs none, as swap does"+onGateway(g), shell.Join(words...))
	}

	return api.Steps(api.Step("to add a standby disk"+onGateway(g), add...), mark)
}

// onGateway returns the words that send the reader of a provider's advice to the group's gateway.
func onGateway(g api.Group) string {
	if g.Gateway == nil {
		return ""
	}
	return ", run on " + g.Gateway.Name
}

// subject names the machine, or the group if it holds attached volumes.
func (j *judgement) subject() string {
	if j.out.Kind != "" {
		return "machine " + j.out.Name
	}
	return "group " + j.name
}

func (j *judgement) volumesText(names []string) string {
	if j.out.Kind != "" {
		return api.ShortList(names, describe.NamesMax)
	}
	return english.PluralWord(len(names), "volume", "") + " " + api.ShortList(names, describe.NamesMax)
}

// protectAgainCommand returns the command with which a gateway resumes the rounds of a machine into
// its group of the given name.
func protectAgainCommand(m *rpc.MachineRecord, group string) string {
	if m.GetKind() != api.SourceVM {
		return "weir protect enroll " + shell.Word(group) + " --reuse"
	}
	place, words := describe.LivePlace(m), []string{"weir", "protect", "vm", group, "--reuse"}
	if place.Domain != "" && place.Domain != group {
		words = []string{"weir", "protect", "vm", place.Domain, "--as", group, "--reuse"}
	}
	if place.Libvirt != "" && place.Libvirt != "qemu:///system" {
		words = append(words, "--libvirt", place.Libvirt)
	}
	return shell.Join(words...)
}

// firstCommand returns the first command in advice, or "".
func firstCommand(advice string) string {
	for _, line := range api.AdviceLines(advice) {
		if line.Command {
			return line.Text
		}
	}
	return ""
}
