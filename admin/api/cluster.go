package api

// Cluster is the provider cluster as one of its members, or a gateway, sees it.
type Cluster struct {
	ID      string `json:"id"`
	Leader  string `json:"leader,omitempty" doc:"empty while there is none"`
	Applied uint64 `json:"applied" doc:"Raft index applied"`
	Nodes   []Node `json:"nodes"`

	Faults []ClusterFault `json:"faults,omitempty" doc:"what is wrong with the nodes, the worst first"`

	MinimumRetention MinimumRetention `json:"minimum_retention,omitzero" doc:"absent: none"`
}

// ClusterFault is a problem with the nodes of a cluster.
type ClusterFault struct {
	Kind   string `json:"kind" doc:"majority, node_down, node_full, bucket or node_lacks: the name of the alert rule that watches it"`
	Node   string `json:"node" doc:"the node that has the fault; for majority, the remaining node that reports it"`
	Reason string `json:"reason"`
	Action string `json:"action"`
}

// The kinds of a ClusterFault.
const (
	FaultMajority  = "majority"
	FaultNodeDown  = "node_down"
	FaultNodeFull  = "node_full"
	FaultBucket    = "bucket"
	FaultNodeLacks = "node_lacks"
)

// Node is a member of the provider cluster.
type Node struct {
	Name      string `json:"name"`
	ID        string `json:"id,omitempty" doc:"Raft server ID"`
	Address   string `json:"address"`
	Voter     bool   `json:"voter"`
	Leader    bool   `json:"leader"`
	Reachable bool   `json:"reachable"`
	Packs     uint64 `json:"packs,omitempty" doc:"number of wire packs and store packs on the node"`
	PackBytes uint64 `json:"pack_bytes,omitempty"`
	DiskBytes uint64 `json:"disk_bytes,omitempty" doc:"size of the file system under its data directory; absent: not known"`
	FreeBytes uint64 `json:"free_bytes,omitempty" doc:"free space on it"`
	Error     string `json:"error,omitempty" doc:"why it does not answer"`
}
