package api

// MomentCreate asks for named points of several groups at one moment.
type MomentCreate struct {
	Name       string   `json:"name"`
	Groups     []string `json:"groups" doc:"names or UUIDs"`
	Consistent bool     `json:"consistent,omitempty" doc:"between the hooks freeze and thaw of each group"`
}

// Moment is the points that were made together: none has a write that came after one which another lacks.
type Moment struct {
	Name   string     `json:"name"`
	Points []Snapshot `json:"points" doc:"one for each group"`
	Held   float64    `json:"held_seconds,omitempty" doc:"when it is made: the longest that writes waited"`
}
