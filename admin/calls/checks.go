package calls

import (
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Calls that check the data at the provider.
var (
	WaitVolume = declare[WaitVolumeIn, api.WaitResult]("waitVolume", "POST /volumes/{volume}/wait", Spec{
		Summary: "Seal the current epoch, and wait until all earlier writes are committed and on every standby disk",
		Long:    true,
		Passive: true,
	})

	Verify = declare[VerifyIn, api.VerifyResult]("verify", "POST /verify", Spec{
		Summary: "Compare volumes on both sides by state hash, and their disks",
		Long:    true,
	})

	RepairVolume = declare[OfVolume, api.VolumeRepair]("repairVolume", "POST /volumes/{volume}/repair", Spec{
		Summary: "Compare a volume on both sides, and copy the blocks that differ from the side that is right, after saving what they replace",
		Long:    true,
	})

	Scrub = declare[ScrubIn, api.ScrubResult]("scrub", "POST /scrub", Spec{
		Summary: "Read everything that the provider nodes store, and name the points and ranges that are damaged",
		Long:    true,
	})

	RebuildIndex = declare[None, None]("rebuildIndex", "POST /index/rebuild", Spec{
		Summary: "Restart this provider node with a snapshot index that is rebuilt from its packs",
		Role:    Admin,
	})
)

// WaitVolumeIn is the input of WaitVolume.
type WaitVolumeIn struct {
	Volume  string        `path:"volume"`
	Timeout time.Duration `query:"timeout" doc:"seconds; without limit when absent or 0"`
}

// VerifyIn is the input of Verify.
type VerifyIn struct {
	Volume string `query:"volume" doc:"one volume; all when absent"`
}

// ScrubIn is the input of Scrub.
type ScrubIn struct {
	Rate int64 `query:"rate" doc:"bytes per second of each node; as fast as it can when absent or 0"`
}
