package failbackservice

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"google.golang.org/grpc"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

func TestReusableDisks(t *testing.T) {
	type volumes = map[string]failback.Volume
	disk := func(volume, id string) failback.Volume { return failback.Volume{ID: volume, Attached: true, Disk: id} }
	vda := disk("1", "a")
	for name, c := range map[string]struct {
		after volumes
		want  bool
	}{
		"unchanged":       {volumes{"vda": vda, "vdb": disk("2", "b")}, true},
		"exchanged":       {volumes{"vda": disk("1", "b"), "vdb": disk("2", "a")}, true},
		"renamed":         {volumes{"vda": vda, "vdb": {ID: "2"}, "vdc": disk("3", "b")}, true},
		"defined by hand": {volumes{"vda": disk("1", "x"), "vdb": disk("2", "y")}, true},
		"removed":         {volumes{"vda": vda, "vdb": {ID: "2"}}, false},
		"another disk":    {volumes{"vda": vda, "vdb": disk("2", "c")}, false},
		"another volume":  {volumes{"vda": vda, "vdb": disk("3", "b")}, false},
		"deleted":         {volumes{"vda": vda}, false},
	} {
		if got := reusable("vdb", volumes{"vda": vda, "vdb": disk("2", "b")}, c.after); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

// placeInspector answers for a node that has the files of this computer.
type placeInspector struct {
	rpc.ProviderClient
	failure string
}

func (p placeInspector) Disks(_ context.Context, r *rpc.DisksRequest, _ ...grpc.CallOption) (*rpc.DisksReply, error) {
	use, _ := disk.Inspect(disk.Spec{Kind: disk.Raw, Place: r.GetInspect().GetPlace()}, disk.Left{})
	return &rpc.DisksReply{Place: &rpc.Place{Use: uint32(use), Error: p.failure}}, nil
}

func TestNewDiskAvoidsTheFileOfAnEarlierVolume(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "gw1-vm-sdd.raw"), []byte("earlier volume"), 0o600); err != nil {
		t.Fatal(err)
	}

	id, otherID := ident.NewUUID(), ident.NewUUID().String()
	unique := "." + id.String()[:8] + ".raw"
	for name, c := range map[string]struct{ other, volume, failure, want string }{
		"free":                 {"gw1-vm-vda.raw", "vm-sdb", "", "gw1-vm-sdb.raw"},
		"taken":                {"gw1-vm-vda.raw", "vm-sdd", "", "gw1-vm-sdd" + unique},
		"unknown":              {"gw1-vm-vda.raw", "vm-sdb", "the node does not answer", "gw1-vm-sdb" + unique},
		"beside a replacement": {"gw1-vm-vda." + otherID[:8] + ".raw", "vm-sdb", "", "gw1-vm-sdb.raw"},
		"beside any file":      {"system.img", "vm-sdb", "", "vm-sdb.raw"},
	} {
		other := api.Disk{
			Volume:   "vm-vda",
			VolumeID: otherID,
			Kind:     string(disk.Raw),
			Place:    filepath.Join(dir, c.other),
		}
		got, err := diskBeside(t.Context(), placeInspector{failure: c.failure}, other, nil, &rpc.VolumeState{Volume: id[:], Name: c.volume})
		if err != nil || got.GetPlace() != filepath.Join(dir, c.want) {
			t.Errorf("%s: got %s, %v; want %s", name, got.GetPlace(), err, c.want)
		}
	}
}
