package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Standby disks.
var (
	ListDisks = declare[None, api.DiskList]("listDisks", "GET /disks", Spec{
		Summary: "The standby disks",
	})

	AddDisk = declare[With[api.DiskAdd], api.Disk]("addDisk", "POST /disks", Spec{
		Summary: "Add a standby disk for a volume",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	ListDiskCandidates = declare[None, api.DiskCandidateList]("listDiskCandidates", "GET /disks/candidates", Spec{
		Summary: "The disks and directories that the nodes offer for standby disks",
		Role:    Admin,
	})

	ChooseDisk = declare[ToVolume[api.DiskChoice], api.Disk]("chooseDisk", "POST /volumes/{volume}/disks", Spec{
		Summary: "Add a standby disk from the list of candidates",
		Role:    Admin,
		Status:  http.StatusCreated,
	})

	VerifyDisk = declare[OfDisk, api.DiskReport]("verifyDisk", "POST /disks/{disk}/verify", Spec{
		Summary: "Read a standby disk and compare it with its recovery point",
		Long:    true,
	})

	RepairDisk = declare[OfDisk, api.DiskRepair]("repairDisk", "POST /disks/{disk}/repair", Spec{
		Summary: "Rewrite the blocks of a standby disk that differ from its recovery point, after saving their content",
		Long:    true,
	})

	DetachDisk = declare[DetachDiskIn, None]("detachDisk", "DELETE /disks/{disk}", Spec{
		Summary: "Detach a standby disk, which keeps its current recovery point",
		State:   diskState,
	})
)

var diskState = listed(ListDisks, "disk", func(l api.DiskList, name string) any {
	for _, x := range l.Items {
		if x.ID == name {
			return fields{"id": x.ID, "volume": x.Volume, "kind": x.Kind, "place": x.Place, "policy": x.Policy}
		}
	}
	return nil
})

// OfDisk names a disk.
type OfDisk struct {
	Disk string `path:"disk"`
}

// DetachDiskIn is the input of DetachDisk.
type DetachDiskIn struct {
	Disk  string `path:"disk"`
	Force bool   `query:"force" doc:"detach the disk even if another program may have changed it"`
}
