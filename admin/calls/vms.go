package calls

import "github.com/weirstor/weir/admin/api"

// ProtectVMs is for admins, because its input names sockets and a directory that the gateway uses
// with its own rights.
var ProtectVMs = declare[With[api.VMProtect], api.VMProtectResult]("protectVMs", "POST /vms", Spec{
	Summary: "Protect a QEMU virtual machine on the gateway's host while it runs, or all of them",
	Role:    Admin,
})
