package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Calls that involve several groups.
var (
	MoveVolume = declare[ToVolume[api.VolumeMove], api.VolumeMoved]("moveVolume", "POST /volumes/{volume}/move", Spec{
		Summary: "Move a volume to another group while hosts use it; its earlier points stay where they are",
		Long:    true,
	})

	CreateMoment = declare[With[api.MomentCreate], api.Moment]("createMoment", "POST /moments", Spec{
		Summary: "Create a common snapshot of several groups; responds when all its points are committed",
		Status:  http.StatusCreated,
	})

	GetMoment = declare[OfPoint, api.Moment]("getMoment", "GET /groups/{group}/snapshots/{point}/moment", Spec{
		Summary: "A point, with the points of other groups in the same common snapshot",
	})

	DeleteMoment = declare[OfPoint, None]("deleteMoment", "DELETE /groups/{group}/snapshots/{point}/moment", Spec{
		Summary: "Delete all points of a common snapshot; none is deleted if one is locked or in use",
		State:   momentState,
	})
)

var momentState = part(GetMoment, func(m api.Moment) any {
	points := fields{}
	for _, p := range m.Points {
		points[p.GroupID] = p.Point
	}
	return fields{"name": m.Name, "points": points}
})
