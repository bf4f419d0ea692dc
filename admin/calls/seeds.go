package calls

import "github.com/weirstor/weir/admin/api"

// Seeds, which are carried disk images.
var (
	ListSeeds = declare[None, api.SeedList]("listSeeds", "GET /seeds", Spec{
		Summary: "The seeds on this computer, and how much of each was used",
		Role:    Admin,
	})

	AddSeed = declare[api.SeedAdd, api.Seed]("addSeed", "POST /seeds", Spec{
		Summary: "Read a carried disk image, so that its blocks need not cross the link",
		Role:    Admin,
		Long:    true,
	})

	DeleteSeed = declare[OfSeed, None]("deleteSeed", "DELETE /seeds/{seed}", Spec{
		Summary: "Stop using a seed; its image is left unchanged",
		Role:    Admin,
		State:   noState,
	})
)

// OfSeed names a seed by its ID.
type OfSeed struct {
	Seed string `path:"seed"`
}
