package calls

import "github.com/weirstor/weir/admin/api"

// Machines and their definitions.
var (
	ListMachines = declare[None, api.MachineList]("listMachines", "GET /machines", Spec{
		Summary: "Where each machine runs and what its recovery would lose, and the VMs that are not protected"})

	GetMachineStatus = declare[OfMachine, api.MachineStatus]("getMachineStatus", "GET /machines/{machine}", Spec{
		Summary: "One machine, by its name or its group"})

	GetMachine = declare[api.MachineRequest, api.Machine]("getMachine", "GET /groups/{group}/machine", Spec{
		Summary: "The hardware of a group's machine, now or at a recovery point"})

	SetMachine = declare[ToGroup[api.MachineDefinition], api.Machine]("setMachine", "PUT /groups/{group}/machine", Spec{
		Summary: "At a gateway: set the machine definition of a group's future recovery points",
		State:   part(GetMachine, func(m api.Machine) any { return m.Definition })})
)
