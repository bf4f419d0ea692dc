package failover

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// cutOver detaches the disks of gw/shop as a first cutover does, which leaves no record in the
// cluster.
func (s *fakeSite) cutOver() {
	head, err := rpc.ToPoint(s.shop.GetHead())
	s.must(err)
	s.shop.Contact.State = api.GatewayMoved
	s.disks = nil
	s.left = map[ident.VolumeID]disk.Left{}

	for _, v := range s.shop.GetVolumes() {
		path := filepath.Join(s.dir, v.GetName())
		s.must(os.WriteFile(path, nil, 0o600))
		s.left[volumeID(v)] = disk.Left{Kind: disk.Raw, Place: path, Point: head, Time: time.Now()}
	}
}

// findMoved returns an attempt to serve gw/shop that has looked for its disks.
func (s *fakeSite) findMoved() (*serving, error) {
	site, err := readSite(s.t.Context(), s.proc, s, s)
	s.must(err)
	f := &failover{cluster: s, in: api.FailoverRequest{Group: "gw/shop"}, serve: true}
	s.must(f.load(site))
	v := &serving{failover: f, stage: stageMoved}
	return v, v.findMovedDisks()
}

func TestDisksOfACutover(t *testing.T) {
	scenario(t, "a copy cannot replace disks that may have been written", func(s *fakeSite) {
		s.cutOver()
		v, err := s.findMoved()
		if err != nil || len(v.disks) != 2 || v.disks[0].GetPath() != filepath.Join(s.dir, "db") {
			s.t.Fatalf("found %v, %v", v.disks, err)
		}
		if v.mayCopy() {
			s.t.Error("a gateway may copy the newest point")
		}
	})

	for name, c := range map[string]struct {
		change func(*fakeSite)
		want   string
	}{
		"detached at an earlier point": {func(s *fakeSite) { s.commit(s.shop) }, "does not know the disk"},
		"a standby disk again":         {func(s *fakeSite) { s.addGroup("other", "db") }, "is a standby disk now"},
		"handed out for another volume": {func(s *fakeSite) {
			other := s.addGroup("other", "db").GetVolumes()[0]
			s.disks = nil
			s.left[volumeID(other)] = disk.Left{Place: filepath.Join(s.dir, "db"), Time: time.Now().Add(time.Hour)}
		}, "does not know the disk"},
		"its clone is not filled": {func(s *fakeSite) { s.served["cutover-1"] = &api.MigrationClone{} }, "has not filled"},
		"its clone is attached": {func(s *fakeSite) {
			s.served["cutover-1"] = &api.MigrationClone{Filled: true}
			s.host = "host1"
		}, "host1 has attached"},
	} {
		scenario(t, name, func(s *fakeSite) {
			s.cutOver()
			c.change(s)
			if _, err := s.findMoved(); err == nil || !strings.Contains(err.Error(), c.want) {
				s.t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
