package node

import (
	"time"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/raftstore"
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
