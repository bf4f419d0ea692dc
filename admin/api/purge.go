package api

// GroupPurge asks the provider to forget a group that no gateway has any more, with all its points.
type GroupPurge struct {
	Group  string `json:"group" doc:"GATEWAY/NAME or UUID; at its former gateway also NAME"`
	DryRun bool   `json:"dry_run,omitempty" doc:"only say what would go"`
}

// GroupPurged is what has gone, or would.
type GroupPurged struct {
	Name   string `json:"name" doc:"GATEWAY/NAME"`
	ID     string `json:"id"`
	Points uint64 `json:"points"`
	Named  uint64 `json:"named" doc:"of the points"`
}
