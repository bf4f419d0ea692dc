package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Protecting running machines.
var (
	ListProtections = declare[None, api.ProtectionList]("listProtections", "GET /protections", Spec{
		Summary: "The machines that this gateway protects",
	})

	GetProtection = declare[OfMachine, api.Protection]("getProtection", "GET /protections/{machine}", Spec{
		Summary: "The state of a protected machine",
	})

	StartProtection = declare[StartProtectionIn, api.Protection]("startProtection", "POST /protections/{machine}", Spec{
		Summary: "Create the group of a machine and accept its rounds, or change the interval between them",
		State:   protectionState,
	})

	SetProtectionStandby = declare[SetProtectionStandbyIn, api.Protection]("setProtectionStandby", "PUT /protections/{machine}/standby", Spec{
		Summary: "Add a standby disk to every present and future volume of a protected machine",
		Role:    Admin,
		State:   protectionState,
	})

	PauseProtection = declare[PauseProtectionIn, api.Protection]("pauseProtection", "PUT /protections/{machine}/pause", Spec{
		Summary: "Suspend the rounds of a machine and wait until its protector has released it, or resume them",
		State:   protectionState,
	})

	StopProtection = declare[OfMachine, api.Protection]("stopProtection", "DELETE /protections/{machine}", Spec{
		Summary: "Stop protecting a machine, and have its protector clean the source; the recovery points stay",
		State:   protectionState,
	})
)

// The calls of a protector. A round makes many of them, so they are not recorded in the audit log.
var (
	ReportProtector = declare[ReportProtectorIn, api.ProtectorOrders]("reportProtector", "POST /protections/{machine}/report", Spec{
		Summary: "Report a protector's progress, renew the lease of its round, and receive orders",
		Passive: true,
	})

	BeginRound = declare[BeginRoundIn, api.Round]("beginRound", "POST /protections/{machine}/rounds", Spec{
		Summary: "Begin a round, and abort any that is open",
		Status:  http.StatusCreated,
		Passive: true,
	})

	RoundHashes = declare[RoundRangeIn, api.RoundHashes]("roundHashes", "POST /protections/{machine}/rounds/{round}/disks/{disk}/hashes", Spec{
		Summary: "The chunk hashes of a range of a disk's copy; the disk must then be compared until a round is sealed",
		Passive: true,
	})

	ZeroRound = declare[RoundRangeIn, None]("zeroRound", "POST /protections/{machine}/rounds/{round}/disks/{disk}/zero", Spec{
		Summary: "Make a range of a disk's copy read as zeroes",
		Passive: true,
	})

	SealRound = declare[SealRoundIn, api.SealedRound]("sealRound", "POST /protections/{machine}/rounds/{round}/seal", Spec{
		Summary: "Make a round durable, and make it a recovery point",
		Passive: true,
	})

	AbortRound = declare[AbortRoundIn, None]("abortRound", "POST /protections/{machine}/rounds/{round}/abort", Spec{
		Summary: "End a round without a recovery point",
		Passive: true,
	})
)

var protectionState = part(GetProtection, func(p api.Protection) any {
	return fields{
		"machine":       p.Machine,
		"kind":          p.Kind,
		"every_seconds": p.Every,
		"standby":       p.Standby,
		"ended":         p.Ended(),
		"paused":        p.State == api.ProtectionPaused,
	}
})

// OfMachine names a protected machine.
type OfMachine struct {
	Machine string `path:"machine"`
}

// StartProtectionIn is the input of StartProtection.
type StartProtectionIn struct {
	OfMachine
	Body api.ProtectionStart
}

// SetProtectionStandbyIn is the input of SetProtectionStandby.
type SetProtectionStandbyIn struct {
	OfMachine
	Body api.ProtectionStandby
}

// PauseProtectionIn is the input of PauseProtection.
type PauseProtectionIn struct {
	OfMachine
	Body api.ProtectionPause
}

// ReportProtectorIn is the input of ReportProtector.
type ReportProtectorIn struct {
	OfMachine
	Body api.ProtectorReport
}

// BeginRoundIn is the input of BeginRound.
type BeginRoundIn struct {
	OfMachine
	Body api.RoundBegin
}

// OfRound names a round of a protected machine.
type OfRound struct {
	Machine string `path:"machine"`
	Round   string `path:"round"`
}

// RoundRangeIn names a range of a disk in a round.
type RoundRangeIn struct {
	OfRound
	Disk string `path:"disk"`
	Off  int64  `query:"off" doc:"first byte; 0 when absent"`
	Len  int64  `query:"len" doc:"bytes"`

	Check bool `query:"check" doc:"only for hashes: they are for a check, so the disk keeps its since"`
	Keyed bool `query:"keyed" doc:"only for hashes: compute them with the round's hash_key, so that no guest can cause a collision"`
}

// SealRoundIn is the input of SealRound.
type SealRoundIn struct {
	OfRound
	Body api.RoundSeal
}

// AbortRoundIn is the input of AbortRound.
type AbortRoundIn struct {
	OfRound
	Body api.RoundAbort
}
