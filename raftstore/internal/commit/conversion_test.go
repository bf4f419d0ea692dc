package commit

import (
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/members"
)

func TestPieceMustLeaveSpaceOnANode(t *testing.T) {
	for _, c := range []struct {
		disk, free uint64
		admitted   bool
	}{{100e9, 12.1e9, true}, {100e9, 12.09e9, false}, {3 << 30, 1200 << 20, true}, {3 << 30, 1100 << 20, false}, {0, 0, true}} {
		obstacle := nodeObstacle(members.Report{DiskBytes: c.disk, FreeBytes: c.free}, ident.GroupID{}, 100e6)
		if (obstacle == "") != c.admitted {
			t.Errorf("%d of %d bytes are free: %q", c.free, c.disk, obstacle)
		}
	}
}

func TestPieceWaitsForAFailingNode(t *testing.T) {
	if nodeObstacle(members.Report{BucketFails: true}, ident.GroupID{}, 100) == "" {
		t.Error("a piece is admitted while a node cannot use the bucket")
	}
	if nodeObstacle(members.Report{Full: true}, ident.GroupID{}, 100) == "" {
		t.Error("a piece is admitted while a node is full")
	}
}
