package api

// Writes says when a write without FUA is acknowledged.
type Writes struct {
	Writes string `json:"writes" enum:"stable,cached" doc:"stable: when it is on the gateway's stable storage; cached: when the gateway's memory has it, so that a loss of power can take it until the next flush"`
}

// The values of Writes.
const (
	WritesStable = "stable"
	WritesCached = "cached"
)
