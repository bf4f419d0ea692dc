package api

import (
	"strings"

	"github.com/weirstor/weir/admin/shell"
)

// Elsewhere says what protects the servers of a group that was cut over or failed over.
type Elsewhere struct {
	From       string `json:"from" doc:"GATEWAY/GROUP, as a restore names it"`
	FailedOver bool   `json:"failed_over,omitempty"`
	Holder     string `json:"holder,omitempty" doc:"gateway that has gone on with the group; absent: none, so nothing protects the servers"`
	Unknown    bool   `json:"unknown,omitempty" doc:"the cluster does not answer, so whether a gateway has is not known"`
}

// Text says it to a person.
func (e Elsewhere) Text() string {
	switch {
	case e.Holder != "":
		return "moved: gateway " + e.Holder + " protects its servers"
	case e.Unknown:
		return "moved: whether anything protects its servers is not known"
	case e.FailedOver:
		return "failed over: nothing protects its servers"
	}
	return "moved: nothing protects its servers"
}

// Action says how they are protected, and how they come back.
func (e Elsewhere) Action() string {
	_, name, _ := strings.Cut(e.From, "/")
	group := GroupArgument(name)
	if e.Holder != "" {
		return "to bring them back: weir migrate failback" + group + " --from ADDRESS, with the address of " + e.Holder
	}
	return "protect them at a gateway that reaches the disks: " + e.Command() + "; " +
		"the way back is then weir migrate failback" + group + " at the old gateway, or, giving up what they wrote, weir group takeover" + group
}

// Command is ProtectCommand for who does not know the disks.
func (e Elsewhere) Command() string {
	return ProtectCommand(e.From, Migration{}) + " --disk VOLUME=PATH"
}

// ProtectCommand is the command, for a shell, by which a gateway goes on with the group from on the disks that m has left.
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
