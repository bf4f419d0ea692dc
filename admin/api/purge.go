package api

// GroupPurge is the request to delete a group that no gateway uses, with all its recovery points,
// from the provider.
type GroupPurge struct {
	Group  string `json:"group" doc:"GATEWAY/NAME or UUID; at its former gateway also NAME"`
	DryRun bool   `json:"dry_run,omitempty" doc:"only report what would be deleted"`
}

// GroupPurged describes what a purge has deleted, or would delete.
type GroupPurged struct {
	Name   string `json:"name" doc:"GATEWAY/NAME"`
	ID     string `json:"id"`
	Points uint64 `json:"points"`
	Named  uint64 `json:"named" doc:"how many of the points have a name"`
}
