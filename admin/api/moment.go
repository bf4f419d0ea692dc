package api

// MomentCreate is the request for snapshots of several groups at the same moment.
type MomentCreate struct {
	Name          string   `json:"name"`
	Groups        []string `json:"groups" doc:"names or UUIDs"`
	Consistent    bool     `json:"consistent,omitempty" doc:"between the hooks freeze and thaw of each group"`
	ExpireSeconds int64    `json:"expire_seconds,omitempty" doc:"the gateway deletes the snapshot after this time; absent: never"`
}

// Moment is a set of snapshots that are consistent across groups: if one contains a write, the
// others contain every earlier write.
type Moment struct {
	Name   string     `json:"name"`
	Points []Snapshot `json:"points" doc:"one for each group"`
	Held   float64    `json:"held_seconds,omitempty" doc:"when it is made: the longest that writes waited"`
}
