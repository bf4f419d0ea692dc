package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Calls that involve several groups.
var (
	MoveVolume = declare[ToVolume[api.VolumeMove], api.VolumeMoved]("moveVolume", "POST /volumes/{volume}/move", Spec{
		Summary: "Move a volume to another group while hosts use it; its earlier points stay where they are", Long: true})

	CreateMoment = declare[With[api.MomentCreate], api.Moment]("createMoment", "POST /moments", Spec{
		Summary: "Name the content of several groups at one moment; answers when all points are committed", Status: http.StatusCreated})

	GetMoment = declare[OfPoint, api.Moment]("getMoment", "GET /groups/{group}/snapshots/{point}/moment", Spec{
		Summary: "A point, and those of other groups that were made at one moment with it"})

	DeleteMoment = declare[OfPoint, None]("deleteMoment", "DELETE /groups/{group}/snapshots/{point}/moment", Spec{
		Summary: "Drop all points of a moment; none if one of them is locked or in use", State: momentState})
)

var momentState = part(GetMoment, func(m api.Moment) any {
	points := fields{}
	for _, p := range m.Points {
		points[p.GroupID] = p.Point
	}
	return fields{"name": m.Name, "points": points}
})
