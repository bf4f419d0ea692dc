package calls

import (
	"net/http"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// The calls that a protector on another machine needs in addition to those of a round.
var (
	EnrollServer = declare[EnrollServerIn, api.Enrollment]("enrollServer", "POST /protections/{machine}/enrollment", Spec{
		Summary: "Create the token and the command that protect a server, and revoke its earlier token",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	WriteRound = declare[WriteRoundIn, None]("writeRound", "POST /protections/{machine}/rounds/{round}/disks/{disk}/data", Spec{
		Summary: "Write up to 4 MiB to a disk's copy",
		Passive: true,
	})
)

var protectorCalls = []*Spec{StartProtection.Spec, StopProtection.Spec, ReportProtector.Spec, BeginRound.Spec, RoundHashes.Spec, WriteRound.Spec,
	ZeroRound.Spec, SealRound.Spec, AbortRound.Spec}

// ForProtector reports whether the token of a protected server may make the call for its own
// machine.
//
//go:noinline
func (s *Spec) ForProtector() bool { return slices.Contains(protectorCalls, s) }

// EnrollServerIn is the input of EnrollServer.
type EnrollServerIn struct {
	OfMachine
	Body api.EnrollmentRequest
}

// WriteRoundIn is the input of WriteRound.
type WriteRoundIn struct {
	OfRound
	Disk string `path:"disk"`
	Off  int64  `query:"off" doc:"first byte; 0 when absent"`
	Body []byte
}
