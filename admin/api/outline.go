package api

// PointOutline is a bounded summary of how a group's recovery points are distributed in time.
type PointOutline struct {
	All, Named int
	Points     []Snapshot // newest first, without volumes; all points, or a few hundred evenly spread ones plus the newest snapshots
}
