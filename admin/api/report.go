package api

import "time"

// How often a mail receiver gets the SiteReport.
const (
	ReportDaily  = "daily"
	ReportWeekly = "weekly"
)

// SiteReport summarizes the protection of a site. A node reports on all hosts, and a gateway on its
// own.
type SiteReport struct {
	Made     time.Time       `json:"made"`
	Summary  string          `json:"summary" doc:"the situation in one sentence"`
	Machines []ReportMachine `json:"machines" doc:"by name, followed by the groups of attached volumes"`
	Hosts    []MachineHost   `json:"hosts" doc:"with their unprotected VMs"`
	Storage  []ReportStorage `json:"storage" doc:"the file systems of all hosts, beginning with the one that will be full first"`
	Problems []string        `json:"problems,omitempty" doc:"the texts of the firing alerts"`
}

// ReportMachine is a machine in a SiteReport.
type ReportMachine struct {
	Name        string       `json:"name"`
	Host        string       `json:"host" doc:"the gateway or node at which it runs"`
	State       MachineState `json:"state" enum:"protected,overdue,at-risk,unprotected,failed-over,moved,two-copies,retired,unknown"`
	Loss        Loss         `json:"loss" doc:"what a failover would lose"`
	OneComputer bool         `json:"one_computer,omitempty" doc:"one computer has all its copies"`
	LastDrill   string       `json:"last_drill,omitempty" enum:"passed,started,failed,skipped"`
	Drilled     time.Time    `json:"drilled,omitzero"`
	DiskBytes   int64        `json:"disk_bytes" doc:"the size of its disks, which is the most that their standby disks take"`
	StoredBytes int64        `json:"stored_bytes" doc:"the space of its recovery points on one node"`
}

// StateText does not call a machine protected that has no copy on another computer.
func (m ReportMachine) StateText() string {
	if m.OneComputer && m.State == MachineProtected {
		return "one computer"
	}
	return string(m.State)
}

// ReportStorage is a file system in a SiteReport.
type ReportStorage struct {
	Host string `json:"host" doc:"the gateway or node"`
	Space
}
