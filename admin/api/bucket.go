package api

import "time"

// Bucket describes a provider node's use of the bucket that holds the cluster's store packs.
type Bucket struct {
	Address      string       `json:"address" doc:"URL of the bucket, without keys"`
	Objects      uint64       `json:"objects" doc:"store packs that the cluster has there"`
	Bytes        uint64       `json:"bytes" doc:"their size"`
	WaitingBytes uint64       `json:"waiting_bytes" doc:"store packs on this node whose content is not there yet"`
	UntoldGroups uint64       `json:"untold_groups" doc:"number of groups that this node uploads, and whose newest point cannot yet be recovered from the bucket alone"`
	CacheBytes   uint64       `json:"cache_bytes" doc:"size of the cache on this node's disk"`
	CacheHits    uint64       `json:"cache_hits" doc:"reads that the cache has answered since the start"`
	WrittenBytes uint64       `json:"written_bytes" doc:"written to the bucket since the start"`
	ReadBytes    uint64       `json:"read_bytes" doc:"read from the bucket since the start"`
	Calls        []BucketCall `json:"calls" doc:"calls since the start, by kind"`
	Error        string       `json:"error,omitempty" doc:"why the node cannot use the bucket"`
	FailingSince *time.Time   `json:"failing_since,omitempty" doc:"no call has succeeded since then"`
}

// BucketCall counts the calls of one kind to a bucket.
type BucketCall struct {
	Kind      string    `json:"kind" enum:"put,get,stat,delete"`
	Count     uint64    `json:"count"`
	Errors    uint64    `json:"errors" doc:"number of failed calls; most are retried"`
	Seconds   float64   `json:"seconds" doc:"time of all of them"`
	Histogram Histogram `json:"-"` // call durations in seconds
}
