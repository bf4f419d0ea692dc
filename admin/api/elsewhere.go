package api

import (
	"cmp"
	"slices"
	"strings"

	"github.com/weirstor/weir/target/shell"
)

// Elsewhere describes a group that has left its gateway in a cutover or a failover.
type Elsewhere struct {
	From       string `json:"from" doc:"GATEWAY/GROUP, as a restore names it"`
	FailedOver bool   `json:"failed_over,omitempty"`
	Holder     string `json:"holder,omitempty" doc:"gateway that has taken the group since; absent: none, so nothing protects the machines"`
	Unknown    bool   `json:"unknown,omitempty" doc:"the cluster does not answer, so it is not known whether a gateway has taken the group"`
	Final      bool   `json:"final,omitempty" doc:"the move was finished, so this gateway has no right to the group any more"`
	Machine    string `json:"machine,omitempty" doc:"the name of the machine, if a protector copied it"`
	VM         bool   `json:"vm,omitempty" doc:"that machine is a VM"`

	Node     string `json:"node,omitempty" doc:"the node that has the disks; absent: not known"`
	Local    bool   `json:"local,omitempty" doc:"that node is a part of the gateway's own process, so no other gateway can serve the disks"`
	Handover bool   `json:"handover,omitempty" doc:"the group was handed over for another gateway, and has no disks"`
	Defined  bool   `json:"defined,omitempty" doc:"the gateway has stored the definition of a machine that runs on the volumes"`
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
	if e.FailedOver && e.Holder == "" && !e.Unknown {
		return "failed over: " + e.Protection()
	}
	return e.Protection()
}

// Protection says what protects the group's data, as in "nothing protects its volumes".
func (e Elsewhere) Protection() string {
	subject := "its volumes"
	if e.Machine != "" {
		subject = "its machine"
	}

	switch {
	case e.Final:
		return "gateway " + e.Holder + " is the home of " + subject
	case e.Holder != "":
		return "gateway " + e.Holder + " protects " + subject
	case e.Unknown:
		return "it is not known whether anything protects " + subject
	}
	return "nothing protects " + subject
}

// Servable reports whether a gateway can serve the group, and so protect it again.
func (e Elsewhere) Servable() bool {
	return e.Machine == "" && e.Holder == "" && !e.Local && !e.Handover
}

// StartsMachine reports whether the disks are meant for a machine that runs directly on them.
func (e Elsewhere) StartsMachine() bool {
	return e.Holder == "" && !e.Handover && (e.Machine != "" || e.Defined || e.Local)
}

// NodeText names the node that has the disks, for advice.
func (e Elsewhere) NodeText() string { return cmp.Or(e.Node, "the node that has the disks") }

// Action tells the operator how to protect the group again, and how to bring it back.
func (e Elsewhere) Action() string { return ArrivalAdvice(Arrival{Elsewhere: e}) }

// Arrival is a group whose cutover or failover has just ended.
type Arrival struct {
	Elsewhere
	Start string // the command that prints the definition of a machine on its disks; empty for none
}

// ArrivalAdvice returns the steps that follow a cutover or a failover, with the most likely one
// first. Groups that need the same step share its sentence.
func ArrivalAdvice(groups ...Arrival) string {
	var steps []nextStep
	for _, g := range groups {
		steps = append(steps, g.steps()...)
	}
	slices.SortStableFunc(steps, func(a, b nextStep) int { return cmp.Compare(a.rank, b.rank) })

	var texts []string
	commands := map[string][]string{}
	for _, s := range steps {
		if commands[s.text] == nil {
			texts = append(texts, s.text)
		}
		commands[s.text] = append(commands[s.text], s.command)
	}

	for i, text := range texts {
		texts[i] = Step(text, commands[text]...)
	}
	return Steps(texts...)
}

// nextStep is one step of ArrivalAdvice for one group.
type nextStep struct {
	rank          stepRank
	text, command string
}

// stepRank orders the steps of several groups.
type stepRank int

const (
	rankStart stepRank = iota
	rankProtect
	rankUndo
)

func (a Arrival) steps() (steps []nextStep) {
	add := func(rank stepRank, text, command string) { steps = append(steps, nextStep{rank, text, command}) }
	gateway, group, _ := strings.Cut(a.From, "/")

	if a.Start != "" {
		add(rankStart, "to start a machine on the disks, make sure that the original is off, and print its definition", a.Start)
	}

	// A protected machine has its own ways back.
	switch {
	case a.Final:
		add(rankUndo, "to delete the outdated copy, run on "+gateway, "weir group delete "+shell.Word(group))
		return steps
	case a.VM:
		add(rankProtect, "to protect the VM again and bring it home, run on "+a.NodeText(), a.Command())
		return steps
	case a.Holder != "" && a.Machine == "":
		add(rankProtect, "to bring the volumes home, run on "+a.ReturnPlace(), a.ReturnCommand())
		return steps
	case a.Holder != "":
		add(rankProtect, "to bring the server home, run on "+a.ReturnPlace(), a.ReturnCommand())
		return steps
	case a.Machine != "":
		add(rankProtect, "to protect the machine again, run on the gateway of the host where it runs", a.Command())
		return steps
	}

	switch {
	case a.Local:
	case a.Handover:
		add(rankProtect, "to take the volumes over, run on their new gateway", a.Command())
	case a.Start != "" || a.Defined:
		add(rankProtect, "to serve the volumes and protect them again while no machine uses the disks, run on "+a.NodeText(),
			a.Command())
	default:
		add(rankProtect, "to serve the volumes and protect them again, run on "+a.NodeText(), a.Command())
	}

	undo := "to go back instead, and discard what was written to the disks since"
	if !a.Local {
		undo += ", run on " + gateway
	}
	add(rankUndo, undo, "weir group takeover "+shell.Word(group))
	return steps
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
	return cmp.Or(e.Node, "a provider node")
}

// ServerReturnCommand returns the command that brings the physical server of a group home.
func ServerReturnCommand(group string) string {
	return "weir restore " + shell.Word(UnqualifiedName(group)) + " --at latest --disk NAME=DEVICE"
}

// ServerReturnPlace says where to run ServerReturnCommand.
const ServerReturnPlace = "a rescue system on the server, once its copy is shut down"

// Command returns the command that protects the group again.
func (e Elsewhere) Command() string {
	switch {
	case e.VM:
		return "weir failback " + shell.Word(e.Machine)
	case e.Machine != "":
		return "weir protect vm DOMAIN --adopt --as " + shell.Word(e.Machine)
	case e.Handover:
		return ProtectCommand(e.From, Migration{})
	case e.FailedOver:
		return ServeCommand(e.From)
	}
	return MoveCommand(e.From)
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
