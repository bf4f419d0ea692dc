package calls

import "github.com/weirstor/weir/admin/api"

// Returning VMs from the standby site to their original hosts.
var (
	ListFailbackRuns = declare[None, api.FailbackRunList]("listFailbackRuns", "GET /failbacks", Spec{
		Summary: "The latest failback of each plan and machine, with its progress",
	})

	RequestFailback = declare[With[api.FailbackRequest], api.FailbackRun]("requestFailback", "POST /failbacks", Spec{
		Summary: "At a provider, start a failback of VMs; at a gateway, authorize it to overwrite the VMs of that host",
		Role:    Admin,
	})

	CancelFailback = declare[With[api.FailbackCancel], api.FailbackRun]("cancelFailback", "POST /failbacks/cancel", Spec{
		Summary: "Cancel a failback of VMs before its switch, or when they cannot start at home; they continue to run at the standby site",
		Role:    Admin,
	})
)
