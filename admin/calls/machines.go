package calls

import "github.com/weirstor/weir/admin/api"

// Machines and their definitions.
var (
	ListMachines = declare[None, api.MachineList]("listMachines", "GET /machines", Spec{
		Summary: "Where each machine runs and what its recovery would lose, and the VMs that are not protected",
	})

	GetMachineStatus = declare[OfMachine, api.MachineStatus]("getMachineStatus", "GET /machines/{machine}", Spec{
		Summary: "One machine, by its name or its group",
	})

	RetireMachine = declare[RetireMachineIn, api.Retirement]("retireMachine", "POST /machines/{machine}/retirement", Spec{
		Summary: "At a provider node: end the protection of a machine, delete its standby disks, and later its recovery points",
		Role:    Admin,
	})

	CancelRetirement = declare[OfMachine, None]("cancelRetirement", "DELETE /machines/{machine}/retirement", Spec{
		Summary: "At a provider node: keep the recovery points of a retired machine, and let gateways use them again",
		Role:    Admin,
		State:   noState,
	})

	GetMachine = declare[api.MachineRequest, api.Machine]("getMachine", "GET /groups/{group}/machine", Spec{
		Summary: "The hardware of a group's machine, now or at a recovery point",
	})

	SetMachine = declare[ToGroup[api.MachineDefinition], api.Machine]("setMachine", "PUT /groups/{group}/machine", Spec{
		Summary: "At a gateway: set the machine definition of a group's future recovery points",
		State:   part(GetMachine, func(m api.Machine) any { return m.Definition }),
	})
)

// RetireMachineIn is the input of RetireMachine.
type RetireMachineIn struct {
	Machine string `path:"machine"`
	Body    api.MachineRetire
}
