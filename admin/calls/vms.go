package calls

import "github.com/weirstor/weir/admin/api"

// ProtectVMs is for admins, because its input names sockets and a directory that the gateway uses
// with its own rights.
var ProtectVMs = declare[With[api.VMProtect], api.VMProtectResult]("protectVMs", "POST /vms", Spec{
	Summary: "Protect a QEMU virtual machine on the gateway's host while it runs, or all of them",
	Role:    Admin,
	removes: removing(removeVMSettings),
})

// removableVMSettings are the settings of api.VMProtect that a VM can be without.
type removableVMSettings struct {
	Exclude      *string `json:"exclude"`
	Freeze       *bool   `json:"freeze"`
	ScratchLimit *int64  `json:"scratch_limit_bytes"`
}

// removeVMSettings replaces each empty value that the body names by the value that removes the
// setting. Only a request for one VM concerns its excluded disks.
func removeVMSettings(in *api.VMProtect, named removableVMSettings) {
	if named.Exclude != nil && in.Exclude == "" && in.Name != "" {
		in.Exclude = api.ExcludeNone
	}
	if named.Freeze != nil && !in.Freeze {
		in.NoFreeze = true
	}
	if named.ScratchLimit != nil && in.ScratchLimit == 0 {
		in.ScratchLimit = api.NoScratchLimit
	}
}
