package system

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestReusedNameDoesNotHideALockedPoint gives the names of a locked point to new content in another
// group.
//
//weir:extra
func TestReusedNameDoesNotHideALockedPoint(t *testing.T) {
	s := startLockSite(t)
	node, image := s.nodes["p1"], filepath.Join(t.TempDir(), "web.img")
	s.write(1)
	s.weir("snapshot", "create", "web@good")
	locked := s.points()[0]
	weir(t, s.ctx, node, "group", "lock", "main", "30", "--quota", "250M")

	timeLike := passSecond(t).Format("2006-01-02T15:04:05")
	s.write(3)
	s.weir("snapshot", "create", "web@"+timeLike)

	if out, err := harness.Run(s.ctx, weirBinary, "snapshot", "export", "web@"+timeLike, image, "--admin", node.Addresses.Admin); err == nil ||
		!strings.Contains(out, "selects the locked point") {
		t.Errorf("a snapshot whose name reads as the time of the locked point: %v\n%s", err, out)
	}

	s.weir("volume", "delete", "web", "--yes")
	s.weir("group", "create", "other")
	s.weir("volume", "create", "web", "32M", "--group", "other")
	s.write(2)
	s.weir("snapshot", "create", "web@good")

	testenv.Eventually(t, "the node lists the points of both groups", func() error {
		out, err := harness.Run(s.ctx, weirBinary, "snapshot", "list", "web", "--admin", node.Addresses.Admin)
		if err != nil || !strings.Contains(out, "lock, until") || !strings.Contains(out, "other") {
			return fmt.Errorf("%v\n%s", err, out)
		}
		return nil
	})

	byUUID := locked.GroupID + "/web@good"
	for _, args := range [][]string{
		{"export", "web@good", image}, {"export", "gw/web@good", image}, {"export", "gw/other/web@good", image},
		{"ls", "web@good", "/"}, {"serve", "web@good"},
	} {
		out, err := harness.Run(s.ctx, append([]string{weirBinary, "snapshot", "--admin", node.Addresses.Admin}, args...)...)
		if err == nil || !strings.Contains(out+err.Error(), byUUID+" for the locked point") {
			t.Errorf("snapshot %s: %v\n%s", args, err, out)
		}
	}

	for _, args := range [][]string{{"snapshot", "retention", "web"}, {"snapshot", "list", "--group", "other", "good"}, {"group", "lock", "other"}} {
		out, err := harness.Run(s.ctx, slices.Concat([]string{weirBinary}, args, []string{"--admin", node.Addresses.Admin})...)
		if err != nil || !strings.Contains(out, "give its UUID: "+locked.GroupID) {
			t.Errorf("%s does not name the group with the locked points: %v\n%s", args, err, out)
		}
	}

	now := passSecond(t).Format(time.DateTime)
	if out, err := harness.Run(s.ctx, weirBinary, "snapshot", "export", "web@"+now, image, "--admin", node.Addresses.Admin); err == nil ||
		!strings.Contains(out, "for the locked point") {
		t.Errorf("a time after both groups' points: %v\n%s", err, out)
	}

	weir(t, s.ctx, node, "snapshot", "export", byUUID, image)
	run(t, s.ctx, "qemu-io", "-f", "raw", "-c", "read -P 1 0 1M", image)
}

// passSecond returns the present second once it has ended. As a POINT, that time selects the newest
// point made so far, and no later one.
func passSecond(t *testing.T) time.Time {
	second := time.Now().Truncate(time.Second)
	testenv.Until(t, "the second has ended", func() bool { return time.Since(second) > time.Second })
	return second
}
