package alerts

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/shell"
)

// observeLock observes the quota usage of a locked group. Its rule fires earlier than
// api.RuleQuota, because a locked group cannot free space by deleting recovery points, and getting
// larger disks takes time.
func observeLock(g api.Group) []Observation {
	q := g.Quota
	if g.Kept == nil || g.Kept.LockDays == 0 || q == nil || q.Bytes == 0 {
		return nil
	}
	text := fmt.Sprintf("the locked group %s uses %s of its quota of %s", g.Name, humanize.IBytes(uint64(q.Held)), humanize.IBytes(uint64(q.Bytes)))
	if growth := g.Kept.GrowthBytes; growth > 0 && !q.Full {
		text += fmt.Sprintf("; at %s a day it will be full in %.1f days", humanize.IBytes(uint64(growth)), float64(q.Bytes-q.Held)/float64(growth))
	}
	return []Observation{newObservation(api.RuleLockedQuota, g.ID, float64(q.Held)/float64(q.Bytes), text,
		api.Step("replication pauses at the quota, and locked points cannot be deleted; raise it on a provider node", "weir group quota "+shell.Word(g.ID)+" BYTES"))}
}
