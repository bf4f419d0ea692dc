package api

// Quota limits the bytes that a group's recovery points may use on each node that stores them. It
// counts the compressed store packs that retained points need, or the objects in the bucket if
// there is one.
type Quota struct {
	Group string `json:"group"`
	Bytes int64  `json:"quota_bytes" doc:"0: none is set"`
	Held  int64  `json:"held_bytes" doc:"on the node that stores most; 0 while the nodes count, after they have started"`
	Full  bool   `json:"full" doc:"a node refuses packs of the group: what hosts write stays in the gateway's log"`
}

// QuotaSet is the request to set a quota.
type QuotaSet struct {
	Bytes int64 `json:"quota_bytes" doc:"0: none"`
}
