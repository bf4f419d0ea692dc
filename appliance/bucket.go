package appliance

import (
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/raftstore/bucket"
)

// bucketOf turns the settings into those of a node.
func bucketOf(s config.S3) raftstore.Bucket {
	if s.URL == "" {
		return raftstore.Bucket{}
	}
	cache := int64(s.Cache)
	if cache == 0 {
		cache = -1 // of a node: none
	}
	return raftstore.Bucket{Address: s.URL, Region: s.Region, Credentials: s.Credentials, CAFile: s.CAFile, CacheBytes: cache,
		Role: s.Role, RoleEndpoint: s.RoleEndpoint, LiftAfter: time.Duration(s.LiftAfter), LocalMax: int64(s.LocalMax)}
}

// describeBucket says what this process's provider node does with the bucket; nil if it has none.
func describeBucket(n *raftstore.Node) *api.Bucket {
	u := n.BucketUse()
	if u == nil {
		return nil
	}
	out := &api.Bucket{Address: u.Address, Objects: uint64(u.Objects), Bytes: uint64(u.Bytes), WaitingBytes: uint64(u.Waiting), UntoldGroups: uint64(u.Untold),
		CacheBytes: uint64(u.CacheBytes), CacheHits: uint64(u.CacheHits), WrittenBytes: uint64(u.Written), ReadBytes: uint64(u.Read)}
	for _, kind := range bucket.Calls {
		c, ok := u.Calls[kind]
		if !ok {
			c.Latency = make([]uint64, len(bucket.LatencyBounds)+1)
		}
		out.Calls = append(out.Calls, api.BucketCall{Kind: kind, Count: c.Count, Errors: c.Errors, Seconds: c.Seconds,
			Histogram: api.Histogram{Bounds: bucket.LatencyBounds, Counts: c.Latency}})
	}
	if u.BucketErr != nil {
		out.Error = u.BucketErr.Error()
	}
	if !u.Since.IsZero() {
		out.FailingSince = &u.Since
	}
	return out
}

// bucketHealth says whether this process's provider node can use its bucket.
func bucketHealth(n *raftstore.Node) api.Health {
	if n == nil {
		return api.Health{State: api.HealthOK}
	}
	if err := n.BucketErr(); err != nil {
		return api.Health{State: api.HealthDegraded, Reason: "the bucket of the store packs can not be used: " + err.Error(),
			Action: raftstore.BucketAdvice(err)}
	}
	return api.Health{State: api.HealthOK}
}
