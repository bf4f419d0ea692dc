package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Standby disks.
var (
	ListDisks = declare[None, api.DiskList]("listDisks", "GET /disks", Spec{
		Summary: "Disks that follow volumes"})

	AddDisk = declare[With[api.DiskAdd], api.Disk]("addDisk", "POST /disks", Spec{
		Summary: "Let a disk follow a volume", Role: Admin, Status: http.StatusCreated})

	VerifyDisk = declare[OfDisk, api.DiskReport]("verifyDisk", "POST /disks/{disk}/verify", Spec{
		Summary: "Read a whole disk and compare it with the point that it shows", Long: true})

	RepairDisk = declare[OfDisk, api.DiskRepair]("repairDisk", "POST /disks/{disk}/repair", Spec{
		Summary: "Write the blocks of a disk that differ from the point that it shows, after saving what they have", Long: true})

	DetachDisk = declare[DetachDiskIn, None]("detachDisk", "DELETE /disks/{disk}", Spec{
		Summary: "Stop following; the disk keeps the point that it shows", State: diskState})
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
	Force bool   `query:"force" doc:"even though others may have changed what it has"`
}
