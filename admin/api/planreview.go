package api

// PlanReview says what a failover of a plan would do now.
type PlanReview struct {
	Plan       string          `json:"plan"`
	Machines   []ReviewMachine `json:"machines" doc:"all machines of the plan, in the order of their steps"`
	NeedsForce []string        `json:"needs_force,omitempty" doc:"the gateways of selected machines that are not known to be gone"`
	Problems   []string        `json:"problems,omitempty" doc:"what the hypervisors lack; the failover is attempted all the same"`
}

// The values of ReviewMachine.Action.
const (
	ReviewStart   = "start"
	ReviewDefine  = "define"  // it is failed over and defined, but stays off
	ReviewKeep    = "keep"    // it has already been failed over
	ReviewSkip    = "skip"    // it is not selected, or is retired
	ReviewBlocked = "blocked" // it cannot be failed over, and the others proceed without it
)

// ReviewMachine is a machine in a PlanReview.
type ReviewMachine struct {
	Name    string `json:"name"`
	GroupID string `json:"group_id"`
	Host    string `json:"host,omitempty" doc:"the gateway of its home"`
	Step    int    `json:"step"`
	Action  string `json:"action" enum:"start,define,keep,skip,blocked" doc:"define: it is failed over, but stays off; keep: it has already been failed over"`
	Reason  string `json:"reason,omitempty" doc:"for the action, as a sentence"`

	Serve bool `json:"serve,omitempty" doc:"to start it means that a gateway serves its volumes"`

	Point    Point           `json:"point,omitzero" doc:"the recovery point that it would start from"`
	Loss     Loss            `json:"loss" doc:"the writes that the newest point lacks"`
	Networks []ReviewNetwork `json:"networks,omitempty" doc:"one for each network interface"`
	Warnings []string        `json:"warnings,omitempty"`

	Journal  *JournalPoint `json:"journal,omitempty" doc:"the point that the time selects in the journal; point is then the nearest stored one"`
	Coverage *Coverage     `json:"coverage,omitempty" doc:"for a point that was chosen by a time: whether it has all changes up to that time"`
}

// ReviewNetwork is the connection of a network interface at the standby site.
type ReviewNetwork struct {
	Name   string `json:"name" doc:"at the source"`
	Bridge string `json:"bridge,omitempty" doc:"the bridge or libvirt network; absent: the interface is left out"`
}

// Text describes the connection in a few words.
func (n ReviewNetwork) Text() string {
	switch n.Bridge {
	case "":
		return n.Name + " (not connected)"
	case n.Name:
		return n.Name
	}
	return n.Name + " on " + n.Bridge
}
