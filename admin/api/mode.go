package api

// GroupMode says when a flush, or a write with FUA, is acknowledged.
type GroupMode struct {
	Mode         string  `json:"mode" enum:"async,sync" doc:"async: when it is on stable storage at the gateway; sync: when a committed point has it too"`
	DegradeAfter float64 `json:"degrade_after" request:"optional" doc:"sync: seconds that a flush waits before the group continues without its provider, until commits keep up again; 0: it waits as long as it takes"`
	Degraded     bool    `json:"degraded" request:"optional" doc:"sync: nothing waits for commits at present"`
	Waiting      int     `json:"waiting" request:"optional" doc:"sync: requests that wait for a commit now"`
}

// The modes of a group.
const (
	ModeAsync = "async"
	ModeSync  = "sync"
)
