package rpc

import "slices"

// AllPartial reports whether a point with these volumes is only a step of a first sync or a first
// copy, so that nothing can be recovered from it.
func AllPartial(volumes []*VolumeState) bool {
	return len(volumes) > 0 && !slices.ContainsFunc(volumes, func(v *VolumeState) bool { return !v.GetPartial() })
}
