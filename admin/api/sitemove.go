package api

import "github.com/weirstor/weir/target/shell"

// MoveRequest names the groups of a move.
type MoveRequest struct {
	Name string `json:"name" doc:"a gateway, which stands for all its groups; for a cutover also one group, as GATEWAY/GROUP or by a volume"`

	DryRun       bool `json:"dry_run,omitempty" doc:"only to finish a move: list the groups, and change nothing"`
	StopMachines bool `json:"stop_machines,omitempty" doc:"for a cutover: machines may be shut down; otherwise a move that includes one is refused"`
}

// Move is the result of moving volumes and machines to the standby site.
type Move struct {
	Groups []Failover `json:"groups" doc:"each with the gateway that serves it"`
	Notes  []string   `json:"notes,omitempty" doc:"the machines that have moved, and the groups that were left out"`
}

// FinishedMove is the result of making the destination of a move the home of its groups.
type FinishedMove struct {
	Gateway   string          `json:"gateway" doc:"the former home"`
	Groups    []FinishedGroup `json:"groups" doc:"empty if an earlier call has finished the move"`
	Revoked   bool            `json:"revoked" doc:"the former home can no longer connect to the cluster"`
	Remains   string          `json:"remains,omitempty" doc:"why it was not revoked"`
	Leftovers []Leftover      `json:"leftovers,omitempty" doc:"the outdated data at the former home, which Weir no longer uses"`
	Notes     []string        `json:"notes,omitempty"`
}

// FinishedGroup is a group at its new home.
type FinishedGroup struct {
	ID      string   `json:"id"`
	Name    string   `json:"name" doc:"GATEWAY/GROUP"`
	Former  string   `json:"former" doc:"GATEWAY/GROUP at the former home"`
	Volumes []string `json:"volumes"`
}

// Leftover is the outdated copy of a volume.
type Leftover struct {
	Volume    string `json:"volume"`
	Path      string `json:"path" doc:"its raw image or device, which can serve as a seed"`
	Directory string `json:"directory" doc:"the other files of its group; unless the volume was adopted, the image is among them"`
}

// MoveCommand returns the command that moves a group of attached volumes, or all such groups of a
// gateway, and serves them at the destination.
func MoveCommand(name string) string { return "weir migrate cutover " + shell.Word(name) }

// FinishCommand returns the command that finishes the move of a gateway's volumes.
func FinishCommand(gateway string) string { return "weir migrate finish " + shell.Word(gateway) }

// OneComputerText says that something, such as "group web", has no copy on another computer.
func OneComputerText(subject string) string { return "one computer has all copies of " + subject }

// OneComputerAdvice says how volumes that have moved to a standby host get a copy at another site.
var OneComputerAdvice = Step("to protect the volumes at another site, run this there, and then the line that it prints here, with --replace-standby",
	"weir setup standby")

// OneComputerText names the groups that have all their copies on one computer, or returns "".
func (s Status) OneComputerText() string {
	var names []string
	for _, g := range s.Groups {
		if g.Recovery.OneComputer {
			names = append(names, g.Title())
		}
	}

	switch len(names) {
	case 0:
		return ""
	case 1:
		return OneComputerText("group " + names[0])
	}
	return OneComputerText("groups " + ShortList(names, 4))
}

// KeepOldDisks is the format of the sentence that introduces the leftovers at a gateway.
const KeepOldDisks = "Keep these outdated disks on %s until another site protects the data. They also shorten that copy:"
