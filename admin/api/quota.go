package api

// Quota is how many bytes the points of a group may take on each node that has them. What counts are store packs as they are
// stored, compressed, as far as a kept point needs them; with a bucket, the objects there.
type Quota struct {
	Group string `json:"group"`
	Bytes int64  `json:"quota_bytes" doc:"0: none is set"`
	Held  int64  `json:"held_bytes" doc:"on the node that stores most; 0 while the nodes count, after they have started"`
	Full  bool   `json:"full" doc:"a node refuses packs of the group: what hosts write stays in the gateway's log"`
}

// QuotaSet asks for a quota.
type QuotaSet struct {
	Bytes int64 `json:"quota_bytes" doc:"0: none"`
}
