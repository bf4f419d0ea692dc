package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Volumes, and who may attach them.
var (
	ListVolumes = declare[None, api.VolumeList]("listVolumes", "GET /volumes", Spec{
		Summary: "Volumes",
	})

	CreateVolume = declare[With[api.VolumeCreate], api.Volume]("createVolume", "POST /volumes", Spec{
		Summary:   "Create a volume, optionally with its group, access rules and standby disk",
		Status:    http.StatusCreated,
		forAdmins: adminIf(func(in With[api.VolumeCreate]) bool { return in.Body.Adopt != "" || in.Body.Standby != nil }),
	})

	ImportVolume = declare[ImportVolumeIn, api.Volume]("importVolume", "POST /volumes/{volume}/import", Spec{
		Summary: "Create a volume by copying an NBD export, or an image or block device on the gateway",
		Role:    Admin,
		Long:    true,
	})

	GetVolume = declare[OfVolume, api.Volume]("getVolume", "GET /volumes/{volume}", Spec{
		Summary: "One volume",
	})

	ResizeVolume = declare[ToVolume[api.VolumeResize], api.Volume]("resizeVolume", "PATCH /volumes/{volume}", Spec{
		Summary: "Grow a volume",
		State:   volumeState,
	})

	DeleteVolume = declare[DeleteVolumeIn, None]("deleteVolume", "DELETE /volumes/{volume}", Spec{
		Summary: "Remove a volume with its content on the gateway; points that contain it stay",
		State:   volumeState,
	})

	GetAttachSteps = declare[api.AttachRequest, api.AttachSteps]("getAttachSteps", "GET /volumes/{volume}/attach", Spec{
		Summary: "How each kind of host attaches a volume, or VOLUME@CLONE",
	})

	GetVolumeTraffic = declare[OfVolume, api.VolumeTraffic]("getVolumeTraffic", "GET /volumes/{volume}/traffic", Spec{
		Summary: "What each class has changed and sent during the last day",
	})

	GetGatewayTraffic = declare[None, api.GatewayTraffic]("getGatewayTraffic", "GET /status/traffic", Spec{
		Summary: "The last day of all volumes: what each class has changed and sent, and the writes, link and lag of each minute",
	})

	ListSourceDisks = declare[None, api.GatewayDiskList]("listSourceDisks", "GET /disks/sources", Spec{
		Summary: "The disks of the gateway, and whether each can be adopted or imported",
		Role:    Admin,
	})

	GetAccess = declare[OfVolume, api.Access]("getAccess", "GET /volumes/{volume}/access", Spec{
		Summary: "Who may attach a volume",
	})

	SetAccess = declare[ToVolume[api.Access], api.Access]("setAccess", "PUT /volumes/{volume}/access", Spec{
		Summary: "Change the access rules of a volume; hosts that no longer match are disconnected",
		State:   whole(GetAccess),
		keeps:   keeping(GetAccess, keepAccess),
	})

	DropSession = declare[OfSession, None]("dropSession", "DELETE /sessions/{session}", Spec{
		Summary: "End a host's session",
		State:   noState,
	})

	ForgetHosts = declare[api.ForgetHostsRequest, api.ForgottenHosts]("forgetHosts", "POST /volumes/{volume}/forget-hosts", Spec{
		Summary: "State that the disconnected hosts of a volume have been restarted, or have unmounted it",
	})

	GetWrites = declare[OfVolume, api.Writes]("getWrites", "GET /volumes/{volume}/writes", Spec{
		Summary: "When a write to a volume is acknowledged",
	})

	SetWrites = declare[ToVolume[api.Writes], api.Writes]("setWrites", "PUT /volumes/{volume}/writes", Spec{
		Summary: "Choose between stable and cached writes for a volume",
		State:   whole(GetWrites),
	})
)

var volumeState = part(GetVolume, func(v api.Volume) any {
	return fields{
		"name":       v.Name,
		"id":         v.ID,
		"group":      v.Group,
		"size":       v.Size,
		"block_size": v.BlockSize,
		"image":      v.Image,
	}
})

// ImportVolumeIn is the input of ImportVolume.
type ImportVolumeIn struct {
	Volume string `path:"volume"`
	api.VolumeImport
}

// DeleteVolumeIn is the input of DeleteVolume.
type DeleteVolumeIn struct {
	Volume string `path:"volume"`
	Drop   bool   `query:"drop" doc:"end the sessions of clients that are attached; without it they are a conflict"`
}

// OfSession names a session.
type OfSession struct {
	Session string `path:"session"`
}
