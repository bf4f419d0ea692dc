package api

import (
	"cmp"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Elsewhere describes how the machines of a group are protected after a cutover or failover.
type Elsewhere struct {
	From       string `json:"from" doc:"GATEWAY/GROUP, as a restore names it"`
	FailedOver bool   `json:"failed_over,omitempty"`
	Holder     string `json:"holder,omitempty" doc:"gateway that has taken the group since; absent: none, so nothing protects the machines"`
	Unknown    bool   `json:"unknown,omitempty" doc:"the cluster does not answer, so it is not known whether a gateway has taken the group"`
	Machine    string `json:"machine,omitempty" doc:"the name of the machine, if a protector copied it"`
	VM         bool   `json:"vm,omitempty" doc:"that machine is a VM"`
}

// Text describes the state in a sentence.
func (e Elsewhere) Text() string {
	if e.FailedOver && e.Holder == "" && !e.Unknown {
		return e.detail()
	}
	return "moved: " + e.detail()
}

// detail is Text for a reader who already sees that the group has moved.
func (e Elsewhere) detail() string {
	switch {
	case e.Holder != "":
		return "gateway " + e.Holder + " protects its machines"
	case e.Unknown:
		return "it is not known whether anything protects its machines"
	case e.FailedOver:
		return "failed over: nothing protects its machines"
	}
	return "nothing protects its machines"
}

// ProtectorAdvice says how to adapt the command from ProtectCommand for a machine that does not
// attach Weir volumes.
const ProtectorAdvice = "for a machine that keeps running on those disks, omit --disk, and then protect it with --reuse"

// Action tells the operator how to protect the machines and how to bring them back.
func (e Elsewhere) Action() string {
	_, name, _ := strings.Cut(e.From, "/")
	group := GroupArgument(name)
	if e.VM {
		return Step("to protect the machine again and bring it home, run this at the standby site, or the same with --plan PLAN", e.Command())
	}
	if e.Machine != "" && e.Holder == "" {
		return Step("to protect the machine again, run this at the gateway of the host where it runs", e.Command())
	}
	if e.Holder != "" && e.Machine == "" {
		return Step("to bring the volumes home, run this on "+e.ReturnPlace(), e.ReturnCommand())
	}
	if e.Holder != "" {
		return Step("to bring the server home, run this on "+e.ReturnPlace(), e.ReturnCommand())
	}

	protect := Steps(Step("to protect the machines again, run this on a gateway that can reach their disks", e.Command()), ProtectorAdvice)
	if e.FailedOver {
		protect = Steps(Step("to serve the volumes at the standby site, protected again, run this on the node that has the disks", ServeCommand(e.From)),
			Step("for a machine that keeps running on those disks, run this on a gateway instead, and then protect it with --reuse", ProtectCommand(e.From, Migration{})))
	}

	return Steps(protect,
		Step("to undo the move and discard what they have written since, stop them and run this on the old gateway", "weir group takeover"+group))
}

// isServer reports whether the group is known to be the copy of a physical server. VM is set only
// together with FailedOver.
func (e Elsewhere) isServer() bool { return e.Machine != "" && e.FailedOver && !e.VM }

// ReturnCommand returns the command that brings the machines home, once a gateway protects them at
// the standby site.
func (e Elsewhere) ReturnCommand() string {
	if e.isServer() {
		_, group, _ := strings.Cut(e.From, "/")
		return ServerReturnCommand(group)
	}
	return FailbackScope{Machine: cmp.Or(e.Machine, e.From)}.Command()
}

// ReturnPlace says where to run ReturnCommand.
func (e Elsewhere) ReturnPlace() string {
	if e.isServer() {
		return ServerReturnPlace
	}
	return "a provider node"
}

// ServerReturnCommand returns the command that brings the physical server of a group home.
func ServerReturnCommand(group string) string {
	return "weir restore " + shell.Word(UnqualifiedName(group)) + " --at latest --disk NAME=DEVICE"
}

// ServerReturnPlace says where to run ServerReturnCommand.
const ServerReturnPlace = "a rescue system on the server, once its copy is shut down"

// Command returns the command that protects the machines again, for callers that do not know the
// disks.
func (e Elsewhere) Command() string {
	switch {
	case e.VM:
		return "weir failback " + shell.Word(e.Machine)
	case e.Machine != "":
		return "weir protect vm DOMAIN --adopt --as " + shell.Word(e.Machine)
	}
	return ProtectCommand(e.From, Migration{}) + " --disk VOLUME=PATH"
}

// ProtectCommand returns the shell command with which a gateway resumes replicating the group named
// by from, using the destination disks of m.
func ProtectCommand(from string, m Migration) string {
	command, named := "weir group restore --from "+shell.Word(from), map[string]bool{}
	add := func(volume, place string) {
		if !named[volume] {
			command, named[volume] = command+" --disk "+shell.Word(volume+"="+place), true
		}
	}

	for _, d := range m.Disks {
		add(d.Volume, d.Place)
	}

	if m.Clone != nil {
		for _, v := range m.Clone.Volumes {
			add(v.Volume, v.Place)
		}
	}

	return command
}
