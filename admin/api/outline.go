package api

// PointOutline says how the points of a group lie in time, however many they are.
type PointOutline struct {
	All, Named int
	Points     []Snapshot // newest first, without volumes: all, or some hundred that are spread evenly and the newest named ones
}
