package api

import "strings"

// SiteStage is the state of a site in one word.
type SiteStage string

// The stages of an incident.
const (
	SiteHostLost        SiteStage = "host-lost"
	SiteFailingOver     SiteStage = "failing-over"
	SiteNotStarted      SiteStage = "not-started" // machines of a plan were failed over, but have not been started
	SiteFailedOver      SiteStage = "failed-over"
	SiteHostBack        SiteStage = "host-back" // the home of failed-over machines is online
	SiteFailingBack     SiteStage = "failing-back"
	SiteFailbackStalled SiteStage = "failback-stalled"
)

// The other stages.
const (
	SiteUnknown   SiteStage = "unknown"
	SiteEmpty     SiteStage = "empty"
	SiteCopying   SiteStage = "copying" // a first copy is not complete
	SiteAtRisk    SiteStage = "at-risk"
	SiteMoved     SiteStage = "moved"    // machines are at the standby site after a planned move
	SiteUntested  SiteStage = "untested" // there is no plan, or it has had no drill
	SiteProtected SiteStage = "protected"
)

// SiteStep is the kind of step that a site needs next.
type SiteStep string

// The steps.
const (
	StepProtect  SiteStep = "protect"
	StepPlan     SiteStep = "plan"
	StepDrill    SiteStep = "drill"
	StepRepair   SiteStep = "repair"
	StepFailOver SiteStep = "fail-over"
	StepWait     SiteStep = "wait"
	StepFailBack SiteStep = "fail-back"
	StepFinish   SiteStep = "finish"
)

// Situation states what is happening at a site, and what to do next. A node describes all hosts,
// and a gateway its own.
type Situation struct {
	Stage  SiteStage `json:"stage" enum:"host-lost,failing-over,not-started,failed-over,host-back,failing-back,failback-stalled,unknown,empty,copying,at-risk,moved,untested,protected"`
	Level  string    `json:"level" enum:"info,warning,error"`
	Text   string    `json:"text" doc:"one sentence"`
	Advice string    `json:"advice,omitempty" doc:"what it means for the data and what to do, in sentences without commands"`

	Hosts    []string `json:"hosts,omitempty" doc:"the gateways of the hosts that it concerns"`
	Machines []string `json:"machines,omitempty" doc:"the machines that it concerns"`
	Plan     string   `json:"plan,omitempty" doc:"the recovery plan of the next step"`

	Step    SiteStep `json:"step,omitempty" enum:"protect,plan,drill,repair,fail-over,wait,fail-back,finish" doc:"absent: nothing needs to be done"`
	Label   string   `json:"label,omitempty" doc:"the text of the step's button"`
	Link    string   `json:"link,omitempty" doc:"the page of the step: a path in this daemon's console, or a URL in that of another; absent if that is not known"`
	Command string   `json:"command,omitempty" doc:"the command of the step"`
	At      string   `json:"at,omitempty" doc:"where to take the step, such as: host kvm1; absent: at this daemon"`

	Explains []string `json:"explains,omitempty" doc:"the firing alerts that only follow from an incident, each as RULE SUBJECT"`
}

// URL returns Link as a full address, given that of the daemon's console. It returns "" if there is
// none.
func (s Situation) URL(page string) string {
	switch {
	case !strings.HasPrefix(s.Link, "/"):
		return s.Link
	case page == "":
		return ""
	}
	return strings.TrimSuffix(page, "/") + s.Link
}

// AllGateways is the subject of the alert that no gateway is online.
const AllGateways = "all"
