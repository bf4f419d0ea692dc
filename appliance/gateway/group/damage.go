package group

import (
	"context"
	"fmt"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/target/shell"
)

// readFromProvider is the group's intercept.RepairSource.
func (g *Group) readFromProvider(ctx context.Context, point ident.Point, volume ident.VolumeID, p []byte, off int64) error {
	return replicate.NewPointView(ctx, g.Cluster.Calls, point, volume, off+int64(len(p))).ReadAt(p, off)
}

// checks keeps the write path open for background work that reads and repairs volumes.
type checks struct {
	life    context.Context
	end     context.CancelFunc
	running sync.RWMutex
}

func newChecks() *checks {
	c := new(checks)
	c.life, c.end = context.WithCancel(context.Background())
	return c
}

func (c *checks) close() error {
	c.end()
	c.running.Lock()
	defer c.running.Unlock()
	return nil
}

// WhileOpen runs fn with a context that also ends when the group begins to close. The group's files
// stay open until fn returns.
func (g *Group) WhileOpen(ctx context.Context, fn func(context.Context) error) error {
	g.checks.running.RLock()
	defer g.checks.running.RUnlock()
	if g.checks.life.Err() != nil {
		return fmt.Errorf("%w: group %s is being closed", api.ErrUnavailable, g.Name)
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(g.checks.life, cancel)()
	return fn(ctx)
}

// DescribeDamage says which part of a volume the gateway cannot read, or returns "" if no damage is
// known.
func DescribeDamage(v *intercept.Volume) string {
	first, total := v.Unreadable(1)
	if len(first) == 0 {
		return ""
	}
	return fmt.Sprintf("%d bytes of volume %s are damaged on the gateway, the first at offset %d; reads of them fail until they are "+
		"repaired or overwritten", total, v.Name(), first[0].Off)
}

// damageHealth returns degraded health while a volume has blocks that cannot be read.
func (g *Group) damageHealth() api.Health {
	for _, v := range g.Path.Volumes() {
		text := DescribeDamage(v)
		if text != "" && v.Image() != "" {
			return api.Health{
				State:  api.HealthDegraded,
				Reason: text,
				Action: api.Step("check the disk "+v.Image()+", and make sure that no other program writes to it. "+
					"To save the changed blocks, and replace them with those of the provider", "weir verify --repair "+shell.Word(v.Name())),
			}
		}

		if text != "" {
			return api.Health{
				State:  api.HealthDegraded,
				Reason: text,
				Action: api.Step("check the gateway's disk. Blocks that the provider has are repaired automatically. To list the others, run", "weir scrub"),
			}
		}
	}

	return api.Health{State: api.HealthOK}
}
