package meta

import (
	"bytes"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestQuota(t *testing.T) {
	c := newCluster(t, 3)
	c.open(1, 1)
	c.open(2, 1)
	c.refused(&SetQuota{groupID(9), 5}, rpc.ErrUnknown)
	c.must(&SetQuota{groupID(2), 1 << 40})
	c.must(&SetQuota{groupID(1), 7})
	c.must(&SetQuota{groupID(1), 1<<64 - 1})
	b := snapshotOf(t, c.s)
	before := c.s.Clone()

	back := restored(t, b)
	if !bytes.Equal(snapshotOf(t, back), b) || back.QuotaOf(groupID(1)) != 1<<64-1 || back.QuotaOf(groupID(2)) != 1<<40 {
		t.Errorf("a snapshot has quotas %d and %d", back.QuotaOf(groupID(1)), back.QuotaOf(groupID(2)))
	}

	c.must(&SetQuota{groupID(1), 0})
	c.must(&SetQuota{groupID(2), 0})
	if c.s.QuotaOf(groupID(1)) != 0 || before.QuotaOf(groupID(1)) == 0 {
		t.Error("a quota that was taken away stays, or goes from a copy too")
	}
	if bytes.Equal(snapshotOf(t, c.s), b) {
		t.Error("snapshots with and without quotas are the same")
	}
}
