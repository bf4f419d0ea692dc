package admin

import (
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// statusTTL is how long a cached status is reused.
const statusTTL = 250 * time.Millisecond

// statusCache shares one status among pages, metrics and streams. Unless a call changes something,
// they query the system at most four times a second.
type statusCache struct {
	read func() api.Status
	mu   struct {
		sync.Mutex
		at     time.Time
		status api.Status
	}
}

// get returns a status that is at most statusTTL old and newer than the last change. The caller
// must not modify it.
func (c *statusCache) get() api.Status {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.at.IsZero() || time.Since(c.mu.at) > statusTTL {
		c.mu.status, c.mu.at = c.read(), time.Now()
		api.Fill(&c.mu.status)
	}
	return c.mu.status
}

// invalidate invalidates the cache. It waits for a query in progress, whose result may predate the
// change.
func (c *statusCache) invalidate() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.at = time.Time{}
}
