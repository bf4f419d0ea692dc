package calls

import (
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Recovery points.
var (
	ListSnapshots = declare[ListSnapshotsIn, api.SnapshotList]("listSnapshots", "GET /groups/{group}/snapshots", Spec{
		Summary: "List the retained points of a group, newest first",
	})

	CreateSnapshot = declare[ToGroup[api.SnapshotCreate], api.Snapshot]("createSnapshot", "POST /groups/{group}/snapshots", Spec{
		Summary: "Create a snapshot of the group; responds when it is committed",
		Status:  http.StatusCreated,
	})

	GetSnapshot = declare[OfPoint, api.Snapshot]("getSnapshot", "GET /groups/{group}/snapshots/{point}", Spec{
		Summary: "Show one point, by name or number, with its changes to each volume",
	})

	GetSnapshotAt = declare[GetSnapshotAtIn, api.Snapshot]("getSnapshotAt", "GET /groups/{group}/snapshot-at", Spec{
		Summary: "The newest stored point that is not after a time, and a preview of a newer one in the journal",
	})

	AssembleSnapshot = declare[AssembleSnapshotIn, api.Snapshot]("assembleSnapshot", "POST /groups/{group}/snapshot-at", Spec{
		Summary: "The newest point that is not after a time; if it is only in the journal, a node assembles it, and keeps it for a day",
		Long:    true,
	})

	NameSnapshot = declare[ToPoint[api.SnapshotName], api.Snapshot]("nameSnapshot", "PATCH /groups/{group}/snapshots/{point}", Spec{
		Summary: "Name an existing point, so that it is kept; with an empty name, the retention rule applies to it again",
		State:   pointState,
		// An expiry is kept only on request, because the purpose of the call is to keep the point.
		keeps: keeping(GetSnapshot, func(in *ToPoint[api.SnapshotName], now api.Snapshot, _ []byte) {
			in.Body.Name = now.Name
		}),
	})

	DeleteSnapshot = declare[OfPoint, None]("deleteSnapshot", "DELETE /groups/{group}/snapshots/{point}", Spec{
		Summary: "Delete a point, by name or end sequence",
		State:   pointState,
	})

	PreviewSnapshotDeletion = declare[OfPoint, api.JournalPart]("previewSnapshotDeletion", "GET /groups/{group}/snapshots/{point}/journal", Spec{
		Summary: "The part of the journal that the deletion of a point would remove",
	})

	ExportSnapshot = declare[ToPoint[api.Export], api.Exported]("exportSnapshot", "POST /groups/{group}/snapshots/{point}/export", Spec{
		Summary: "Export a point of a volume to a new image on the daemon's computer, and verify it against the point's state hash",
		Role:    Admin,
		Long:    true,
	})

	Revert = declare[RevertIn, api.Revert]("revert", "POST /groups/{group}/revert", Spec{
		Summary: "Revert one volume or all to a point; the present state is kept as a snapshot",
		Long:    true,
	})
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

	OrLater bool `query:"or_later" doc:"if only the journal has such a point, respond with the next stored point and the preview, instead of 404"`
}

// AssembleSnapshotIn is the input of AssembleSnapshot.
type AssembleSnapshotIn struct {
	Group string    `path:"group"`
	Time  time.Time `query:"time" required:"true" doc:"RFC 3339; not in the future"`
}

// RevertIn is the input of Revert.
type RevertIn struct {
	Group      string `path:"group"`
	AllVolumes bool   `query:"all_volumes" doc:"instead of volume: all that the point has"`
	api.RevertRequest
}
