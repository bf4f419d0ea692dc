package api

import "time"

// The states of a failback.
const (
	FailbackFilling   = "filling"   // the gateway is fetching its first recovery point
	FailbackFollowing = "following" // the gateway has a recovery point and applies newer ones
	FailbackReturning = "returning" // the gateway is taking over the group and reopens it
	FailbackFailed    = "failed"
)

// FailbackStart is the request to start a failback.
type FailbackStart struct {
	Lost bool `json:"lost,omitempty" doc:"the gateway that has the group is gone: take the group's newest point at once. What that gateway has not sent is not in it"`
}

// Failback is the return of a group to its original gateway, while another gateway is serving it.
type Failback struct {
	Group      string    `json:"group" doc:"UUID of the cluster's group"`
	State      string    `json:"state" enum:"filling,following,returning,failed"`
	Began      time.Time `json:"began" doc:"by this process"`
	Holder     string    `json:"holder,omitempty" doc:"gateway that has the group"`
	HandedOver bool      `json:"handed_over" doc:"the other gateway has handed the group over, and the newest point contains all of its writes"`
	Held       Point     `json:"held" doc:"point that the gateway has"`
	Head       Point     `json:"head" doc:"newest point of the group"`
	Done       int64     `json:"done_bytes" doc:"bytes examined in this round"`
	Total      int64     `json:"total_bytes" doc:"total bytes to examine in this round"`
	Fetched    int64     `json:"fetched_bytes" doc:"bytes of content fetched from the cluster"`
	Near       int64     `json:"near_bytes" doc:"bytes reused from the gateway's own content, because their block hashes match the point"`
	Rounds     int       `json:"rounds" doc:"points that were ingested"`
	Round      float64   `json:"round_seconds" doc:"duration of the latest round; the final round, during which writes wait, takes about as long"`
	Error      string    `json:"error,omitempty" doc:"why it has failed, or what it waits for"`
}
