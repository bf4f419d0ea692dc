package api

import (
	"strings"

	"github.com/weirstor/weir/admin/shell"
)

// Elsewhere describes how the machines of a group are protected after a cutover or failover.
type Elsewhere struct {
	From       string `json:"from" doc:"GATEWAY/GROUP, as a restore names it"`
	FailedOver bool   `json:"failed_over,omitempty"`
	Holder     string `json:"holder,omitempty" doc:"gateway that has gone on with the group; absent: none, so nothing protects the servers"`
	Unknown    bool   `json:"unknown,omitempty" doc:"the cluster does not answer, so whether a gateway has is not known"`
}

// Text describes the state in a sentence.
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

// Action tells the operator how to protect the machines and how to bring them back.
func (e Elsewhere) Action() string {
	_, name, _ := strings.Cut(e.From, "/")
	group := GroupArgument(name)
	if e.Holder != "" {
		return "to bring them back: weir migrate failback" + group + " --from ADDRESS, with the address of " + e.Holder
	}
	return "protect them at a gateway that reaches the disks: " + e.Command() + "; " +
		"the way back is then weir migrate failback" + group + " at the old gateway, or, giving up what they wrote, weir group takeover" + group
}

// Command is like ProtectCommand, for callers that do not know the disks.
func (e Elsewhere) Command() string {
	return ProtectCommand(e.From, Migration{}) + " --disk VOLUME=PATH"
}

// ProtectCommand returns the shell command with which a gateway resumes replicating the group named by from, using the destination
// disks of m.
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
