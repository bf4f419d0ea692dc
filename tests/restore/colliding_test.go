package restore

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/leaf/leaftest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/testenv"
)

// colliding returns version n of disks whose versions differ only in blocks with one unkeyed leaf.
func colliding(n uint32) disks {
	c := disks{random(1, diskBytes), random(2, diskBytes)}
	for i, content := range c {
		copy(content[(20+100*i)*leaf.BlockSize:], leaftest.CollidingBlock(n))
	}
	return c
}

// exported returns the disks at a point, which the command reads through the API of d. A gateway
// takes what it can from the VM's images.
func (s *site) exported(d *harness.Daemon, point string) (c disks) {
	for i, volume := range []string{"web-hda", "web-hdb"} {
		file := filepath.Join(s.dir, "exported.raw")
		_, err := s.try(d, "snapshot", "export", volume+"@"+point, file)
		s.must(err)
		c[i] = s.read(file)
		s.must(os.Remove(file))
	}
	return c
}

// keyed reports whether all volumes of the newest point have keyed leaves.
func (s *site) keyed() bool {
	var points []api.Snapshot
	out, err := s.try(s.gateway, "snapshot", "list", "--group", "web", "--json")
	if err != nil || json.Unmarshal([]byte(out), &points) != nil {
		return false
	}
	return !slices.ContainsFunc(points[0].Volumes, func(v api.SnapshotVolume) bool { return !v.Keyed })
}

func (s *site) restoreAndCompare(point string, want disks) {
	s.t.Helper()
	if !s.exported(s.gateway, point).equal(want) {
		s.t.Errorf("the export of %s has blocks of the present disks", point)
	}

	s.weir("restore", "web", "--at", point, "--yes")
	s.want("web", want)
	s.awaitEnd()
	s.weir("verify", "--group", "web")
	if !s.exported(s.node, "latest").equal(want) {
		s.t.Errorf("after the restore to %s, the newest point has other blocks", point)
	}
}

//weir:extra
func TestCollidingBlocks(t *testing.T) {
	for _, mode := range []string{api.LocalCopyFull, api.LocalCopyNone} {
		t.Run(mode, func(t *testing.T) {
			s := startSite(t)
			s.protect(colliding(0))
			if !s.keyed() {
				t.Fatal("the first copy in a new cluster has no key")
			}

			s.keepCopy(mode)
			s.change(colliding(1))
			s.weir("snapshot", "create", "web-hda@later")

			if !s.exported(s.node, "later").equal(colliding(1)) {
				t.Error("the round has missed the change")
			}
			s.restoreAndCompare("good", colliding(0))
		})
	}
}

// A cluster of the newest release that lacks its leaf key misses a change of a VM without a local
// copy. After the upgrade, the copy is repaired, and a restore to an unkeyed point is not deceived.
//
//weir:full-only
func TestCollisionBeforeUpgrade(t *testing.T) {
	s := startSiteOf(t, releasetest.Binary(t), releasetest.WithoutLeafKey)
	s.protect(colliding(0))
	s.keepCopy(api.LocalCopyNone)
	s.change(colliding(1))
	s.weir("snapshot", "create", "web-hda@missed")
	if !s.exported(s.node, "missed").equal(colliding(0)) {
		t.Fatal("the release was not deceived")
	}

	var err error
	s.binary, err = harness.Build(t.Context())
	s.must(err)
	for _, d := range []**harness.Daemon{&s.node, &s.gateway} {
		s.must((*d).Stop())
		spec := (*d).Spec
		spec.Binary = s.binary
		*d = s.start(spec)
	}

	testenv.Until(t, "the volumes are converted", s.keyed)
	testenv.Until(t, "the copy is repaired", func() bool {
		_, err := s.try(s.gateway, "verify", "--group", "web")
		return err == nil
	})
	if !s.exported(s.node, "latest").equal(colliding(1)) {
		t.Error("the verification has accepted a wrong copy")
	}
	s.restoreAndCompare("good", colliding(0))
}
