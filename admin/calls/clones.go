package calls

import (
	"net/http"

	"github.com/weirstor/weir/admin/api"
)

// Clones of recovery points.
var (
	ListClones = declare[None, api.CloneList]("listClones", "GET /clones", Spec{
		Summary: "The clones, with the amount of data that each stores",
	})

	CreateClone = declare[With[api.CloneCreate], api.Clone]("createClone", "POST /clones", Spec{
		Summary:   "Serve a point, read-only or as a writable clone, over NBD and iSCSI; nothing is copied",
		Status:    http.StatusCreated,
		forAdmins: adminIf(func(in With[api.CloneCreate]) bool { return len(in.Body.Places) > 0 }),
	})

	DeleteClone = declare[DeleteCloneIn, None]("deleteClone", "DELETE /clones/{clone}", Spec{
		Summary: "Stop serving a clone, and discard what was written to it",
		State:   cloneState,
	})

	FillClone = declare[OfClone, api.Clone]("fillClone", "POST /clones/{clone}/fill", Spec{
		Summary: "Copy the point into the clone while it is in use, so that it becomes a plain disk",
		Long:    true,
	})
)

var cloneState = listed(ListClones, "clone", func(l api.CloneList, name string) any {
	for _, x := range l.Items {
		if x.Name == name {
			return fields{"id": x.ID, "name": x.Name, "group": x.Group, "point": x.Point, "read_only": x.ReadOnly}
		}
	}
	return nil
})

// DeleteCloneIn is the input of DeleteClone.
type DeleteCloneIn struct {
	Clone string `path:"clone"`
	Force bool   `query:"force" doc:"also while it is attached"`
}

// OfClone names a clone.
type OfClone struct {
	Clone string `path:"clone"`
}
