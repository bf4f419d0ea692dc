package api

import (
	"fmt"
	"time"
)

// The states of a Pair.
const (
	PairSingle       = "single"       // the gateway has no partner, and expects none
	PairWaiting      = "waiting"      // a token was created, and no gateway has joined yet
	PairResyncing    = "resyncing"    // the secondary is catching up
	PairPaired       = "paired"       // every acknowledged write is on both disks
	PairAlone        = "alone"        // the primary serves hosts without its partner
	PairDisconnected = "disconnected" // this gateway has no link to its partner, and may not acknowledge writes
)

// PairStates lists the states of a Pair.
var PairStates = []string{PairSingle, PairWaiting, PairResyncing, PairPaired, PairAlone, PairDisconnected}

// The roles of a PairMember.
const (
	PairPrimary   = "primary"
	PairSecondary = "secondary"
)

// The states of a pair's witness.
const (
	WitnessReachable   = "reachable"
	WitnessUnreachable = "unreachable"
	WitnessUnknown     = "unknown"
)

// Pair is the state of a pair of gateways, as one of them sees it.
type Pair struct {
	State      string       `json:"state" enum:"single,waiting,resyncing,paired,alone,disconnected"`
	Role       string       `json:"role" enum:"primary,secondary" doc:"role of this gateway; a single gateway is the primary"`
	Generation uint64       `json:"generation" doc:"grows with every takeover, broken link and completed resync"`
	Address    string       `json:"address,omitempty" doc:"the service address, with the length of its network prefix"`
	Members    []PairMember `json:"members" doc:"this gateway first; empty for a single gateway"`
	Witness    string       `json:"witness,omitempty" enum:"reachable,unreachable,unknown" doc:"whether this gateway reaches the provider cluster, which decides a takeover"`
	Takeover   bool         `json:"takeover" doc:"the secondary would take over if the primary failed now"`

	Resync           *Progress `json:"resync,omitempty" doc:"progress while the secondary catches up"`
	CopiedBytes      int64     `json:"copied_bytes" doc:"at the primary: content that resyncs have copied since it became the primary"`
	RoundTripSeconds float64   `json:"round_trip_seconds,omitempty" doc:"round-trip time of the latest heartbeat"`

	Verified *PairVerification `json:"verified,omitempty" doc:"at the primary: the latest comparison of the two copies"`
	Problems []Health          `json:"problems" doc:"what is wrong with the pair, the most urgent first"`
}

// PairMember is one of the two gateways of a pair.
type PairMember struct {
	Name    string `json:"name" doc:"host name of the machine"`
	Role    string `json:"role,omitempty" enum:"primary,secondary" doc:"absent while it is unreachable"`
	Link    string `json:"link" doc:"its end of the mirror link, IP:PORT"`
	Version string `json:"version,omitempty"`
	Online  bool   `json:"online"`

	Space *Space `json:"space,omitempty" doc:"the file system of its volumes; absent if the gateway has not reported it in the last minute"`
}

// PairShortBytes is the free space below which a gateway may have to refuse writes. Volumes leave
// 16 MiB free, and the write log grows in steps of up to 32 MiB.
const PairShortBytes = 48 << 20

// IsShort reports whether the gateway is known to have less than PairShortBytes free.
func (m PairMember) IsShort() bool { return m.Space != nil && m.Space.FreeBytes < PairShortBytes }

// Summary describes the pair in one line.
func (p Pair) Summary() string {
	switch {
	case p.State == PairSingle && p.Address != "":
		return "single gateway at the service address " + p.Address
	case p.State == PairSingle:
		return "single gateway"
	}

	takeover := "takeover not possible"
	if p.Takeover {
		takeover = "takeover possible"
	}

	summary := fmt.Sprintf("%s, generation %d; witness %s; %s", p.State, p.Generation, p.Witness, takeover)
	for _, m := range p.Members {
		if m.IsShort() {
			summary += "; " + m.Name + " is short of disk space"
		}
	}
	return summary
}

// MemberText describes the state of member i of the pair.
func (p Pair) MemberText(i int) string {
	switch m := p.Members[i]; {
	case !m.Online:
		return "unreachable"
	case m.Role == PairPrimary:
		return "serves " + p.Address
	case p.State == PairPaired:
		return fmt.Sprintf("in sync, %.1f ms", p.RoundTripSeconds*1000)
	case p.State == PairResyncing && p.Resync != nil && p.Resync.Total > 0:
		return fmt.Sprintf("catching up, %d %%", 100*min(p.Resync.Done, p.Resync.Total)/p.Resync.Total)
	case p.State == PairResyncing:
		return "catching up"
	}

	return "waiting"
}

// Health returns the most urgent problem of the pair, or the state ok.
func (p Pair) Health() Health {
	if len(p.Problems) == 0 {
		return Health{State: HealthOK}
	}
	return p.Problems[0]
}

// PairDiffersAction is the advice for a pair whose copies differ.
var PairDiffersAction = Steps(Step("check the primary's volumes against their block hashes", "weir scrub"),
	"then restart the gateway on the secondary, which replaces what differs with the primary's data")

// PairJoinAction is the advice for a pair that waits for its secondary.
var PairJoinAction = Steps(Step("on the second computer, run", "weir setup source - <<< TOKEN"),
	Step("without the Debian package, run instead", "weir pair join TOKEN --data DIR"))

// PairInit asks a gateway to accept a partner.
type PairInit struct {
	Address string `json:"address,omitempty" doc:"the service address with the length of its network prefix, such as 10.0.0.50/24; required unless the gateway has one"`
	Link    string `json:"link,omitempty" doc:"IP or IP:PORT of this gateway's end of the mirror link; default: its own address in that network, and port 8482"`
}

// PairToken admits one empty gateway to a pair.
type PairToken struct {
	Token   string    `json:"token"`
	Expires time.Time `json:"expires"`
	Address string    `json:"address" doc:"the service address"`
}

// PairRemove asks the primary to continue without a partner.
type PairRemove struct {
	ReleaseAddress bool `json:"release_address,omitempty" doc:"also give up the service address; refused while hosts are connected to it"`
}

// PairForce makes a gateway the primary without the witness.
type PairForce struct {
	PartnerIsOff bool `json:"partner_is_off" doc:"confirms that the other gateway is powered off or stopped; must be true"`
}

// PairVerification is the result of comparing the two copies of a pair.
type PairVerification struct {
	Time   time.Time `json:"time"`
	Bytes  int64     `json:"bytes" doc:"compared"`
	Differ []string  `json:"differ" doc:"the files that differed, relative to the data directory"`
}
