package appliance

import (
	"testing"

	"github.com/weirstor/weir/admin/api"
)

// After a snapshot was read and then renamed, its old name must yield the snapshot that has the
// name now.
func TestContentFollowsTheName(t *testing.T) {
	s, ctx, ok := start(t, api.RoleAll, withGroups(testConfig(t))), t.Context(), ending(t, nil)
	defer stop(t, s)

	for i, older := range []string{"monday", "tuesday"} {
		put(t, s, "v", blockOf(byte(i+1)), 0)
		ok(s.points.CreateSnapshot(ctx, "main", "latest"))
		content, err := s.pointReader.PointContent(ctx, "main", "latest", "v")
		ok(nil, err)
		got := make([]byte, 4096)
		if err := content.ReadAt(got, 0); err != nil || got[0] != byte(i+1) {
			t.Errorf("snapshot number %d holds %d: %v", i+1, got[0], err)
		}
		ok(s.points.NameSnapshot(ctx, "main", "latest", api.SnapshotName{Name: older}))
	}
}
