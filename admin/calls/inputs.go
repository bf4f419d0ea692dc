package calls

// With is the input of a call that takes only a body.
type With[B any] struct{ Body B }

// OfGroup names a group: by name or UUID, at a provider also as GATEWAY/NAME.
type OfGroup struct {
	Group string `path:"group"`
}

// ToGroup is a body for a group.
type ToGroup[B any] struct {
	Group string `path:"group"`
	Body  B
}

// OfVolume names a volume, by name or UUID.
type OfVolume struct {
	Volume string `path:"volume"`
}

// ToVolume is a body for a volume.
type ToVolume[B any] struct {
	Volume string `path:"volume"`
	Body   B
}

// OfPoint names a recovery point of a group, by name or by end sequence number.
type OfPoint struct {
	Group string `path:"group"`
	Point string `path:"point"`
}

// ToPoint is a body for a point.
type ToPoint[B any] struct {
	Group string `path:"group"`
	Point string `path:"point"`
	Body  B
}

// Page selects one page of a list.
type Page struct {
	Limit  int    `query:"limit" min:"1" max:"1000" default:"1000" doc:"items of a page"`
	Cursor string `query:"cursor" doc:"cursor at which the page begins: the field next of the previous page"`
}

// Part is a range of bytes.
type Part struct {
	Off int64 `query:"off" doc:"first byte; 0 when absent"`
	Len int64 `query:"len" doc:"bytes; to the end when absent or 0"`
}
