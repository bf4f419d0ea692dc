package appliance

import "github.com/weirstor/weir/intercept/ident"

// SameVolume reports whether two UUIDs from the API denote the same volume. A volume that a revert
// has recreated has a new UUID, but counts as the same.
func SameVolume(a, b string) bool {
	x, errA := ident.ParseUUID(a)
	y, errB := ident.ParseUUID(b)
	return errA == nil && errB == nil && ident.VolumeID{UUID: x}.SameLineage(ident.VolumeID{UUID: y})
}
