package api

import "time"

// JoinTokenCreate is the request for a join token.
type JoinTokenCreate struct {
	Role    string `json:"role" enum:"node,gateway,operator" doc:"role of the new member"`
	Name    string `json:"name,omitempty" doc:"name that it must have; any when absent"`
	Seconds int64  `json:"seconds" doc:"how long the token is valid"`
}

// JoinToken admits one machine to the cluster, once.
type JoinToken struct {
	ID      string    `json:"id"`
	Token   string    `json:"token,omitempty" doc:"the token to give to the new member; returned only when it is created"`
	Role    string    `json:"role" enum:"node,gateway,operator"`
	Name    string    `json:"name,omitempty" doc:"name that the machine must have"`
	Issuer  string    `json:"issuer,omitempty"`
	Expires time.Time `json:"expires"`
	UsedBy  string    `json:"used_by,omitempty" doc:"name of the machine that it has admitted"`
}

// JoinTokenList is a list of join tokens.
type JoinTokenList struct {
	Items []JoinToken `json:"items"`
}

// Placement lists the groups that are not yet on their assigned nodes.
type Placement struct {
	Replicas int              `json:"replicas" doc:"number of replicas that each group should have"`
	Groups   uint64           `json:"groups"`
	Moving   []PlacementGroup `json:"moving"`
}

// PlacementGroup is a group that is moving between nodes.
type PlacementGroup struct {
	ID       string   `json:"id"`
	Name     string   `json:"name"`
	Replicas []string `json:"replicas" doc:"nodes that have it"`
	Joining  []string `json:"joining" doc:"nodes that are still copying the group"`
}

// Autopilot says whether the leader removes unreachable nodes.
type Autopilot struct {
	Cleanup      bool  `json:"cleanup"`
	GraceSeconds int64 `json:"grace_seconds" doc:"how long a node must be unreachable before it is removed; at least 60"`
	Keep         int64 `json:"keep" request:"optional" doc:"minimum number of nodes to keep; 0: the number of replicas"`
}
