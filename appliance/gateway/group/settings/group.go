package settings

import (
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
)

// Group is the group to which the settings belong. All fields are required.
type Group struct {
	Name    string
	Path    *intercept.Group
	Proc    *daemon.Process
	Cluster *cluster.Client
	Access  *access.Table
	Gateway ident.UUID
	Event   func(level, kind, text string)
}

func (g Group) volumeIDs() (ids []ident.UUID) {
	for _, v := range g.Path.Volumes() {
		ids = append(ids, v.ID().UUID)
	}
	return ids
}

// Store keeps a value on stable storage.
type Store[T any] interface {
	Get() T
	Change(func(*T)) error
}
