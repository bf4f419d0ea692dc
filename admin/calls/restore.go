package calls

import "github.com/weirstor/weir/admin/api"

// RestoreMachine is for admins, because the gateway overwrites and creates files on its host.
var RestoreMachine = declare[RestoreMachineIn, api.MachineRestored]("restoreMachine", "POST /machines/{machine}/restore", Spec{
	Summary: "Put the disks of a VM back to a recovery point, at its own gateway; the present state is kept as a snapshot",
	Role:    Admin,
	Long:    true,
})

// RestoreMachineIn is the input of RestoreMachine.
type RestoreMachineIn struct {
	OfMachine
	Rescue bool `query:"rescue" doc:"the caller writes a server's disks itself, with readPoint; the gateway checks the request and names the newest point for an undo"`
	Body   api.MachineRestore
}
