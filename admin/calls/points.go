package calls

import (
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Recovery points.
var (
	ListSnapshots = declare[ListSnapshotsIn, api.SnapshotList]("listSnapshots", "GET /groups/{group}/snapshots", Spec{
		Summary: "Kept points of a group, newest first"})

	CreateSnapshot = declare[ToGroup[api.SnapshotCreate], api.Snapshot]("createSnapshot", "POST /groups/{group}/snapshots", Spec{
		Summary: "Name the group's content as it is now; answers when the point is committed", Status: http.StatusCreated})

	GetSnapshot = declare[OfPoint, api.Snapshot]("getSnapshot", "GET /groups/{group}/snapshots/{point}", Spec{
		Summary: "One point, by name or end sequence, with what its epoch did to each volume"})

	GetSnapshotAt = declare[GetSnapshotAtIn, api.Snapshot]("getSnapshotAt", "GET /groups/{group}/snapshot-at", Spec{
		Summary: "The newest point that is not after a time"})

	NameSnapshot = declare[ToPoint[api.SnapshotName], api.Snapshot]("nameSnapshot", "PATCH /groups/{group}/snapshots/{point}", Spec{
		Summary: "Name a point that exists, so that it is kept; with an empty name the retention rule has it again", State: pointState})

	DeleteSnapshot = declare[OfPoint, None]("deleteSnapshot", "DELETE /groups/{group}/snapshots/{point}", Spec{
		Summary: "Drop a point, by name or end sequence", State: pointState})

	ExportSnapshot = declare[ToPoint[api.Export], api.Exported]("exportSnapshot", "POST /groups/{group}/snapshots/{point}/export", Spec{
		Summary: "Copy a point of a volume into a new image at the machine of the daemon, compared with the point's state hash on the way",
		Role:    Admin, Long: true})

	Revert = declare[RevertIn, api.Revert]("revert", "POST /groups/{group}/revert", Spec{
		Summary: "Make a volume, or all, what they were at a point; the present state is kept as a named point", Long: true})
)

var pointState = part(GetSnapshot, func(p api.Snapshot) any {
	return fields{"group": p.Group, "name": p.Name, "point": p.Point}
})

// ListSnapshotsIn is the input of ListSnapshots.
type ListSnapshotsIn struct {
	Group string `path:"group"`
	Page
}

// GetSnapshotAtIn is the input of GetSnapshotAt.
type GetSnapshotAtIn struct {
	Group string    `path:"group"`
	Time  time.Time `query:"time" required:"true" doc:"RFC 3339; not in the future"`
}

// RevertIn is the input of Revert.
type RevertIn struct {
	Group      string `path:"group"`
	AllVolumes bool   `query:"all_volumes" doc:"instead of volume: all that the point has"`
	api.RevertRequest
}
