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
	}{{1000, 220, true}, {1000, 219, false}, {0, 0, true}} {
		obstacle := nodeObstacle(members.Report{DiskBytes: c.disk, FreeBytes: c.free}, ident.GroupID{}, 100)
		if (obstacle == "") != c.admitted {
			t.Errorf("%d of %d bytes are free: %q", c.free, c.disk, obstacle)
		}
	}
}

func TestPieceWaitsForTheBucket(t *testing.T) {
	if nodeObstacle(members.Report{BucketFails: true}, ident.GroupID{}, 100) == "" {
		t.Error("a piece is admitted while a node cannot use the bucket")
	}
}
