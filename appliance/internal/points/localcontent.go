package points

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/internal/pointdev"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// useLocalContent makes d fetch only the blocks that this gateway's host lacks, compressed. The
// caller calls end after its last read.
func (s *Reader) useLocalContent(d *pointdev.Device, info *rpc.PointInfo) (end func()) {
	image := &vmImage{}
	for _, v := range info.GetVolumes() {
		if s.proc.Role != api.RoleGateway || describe.UUID(v.GetVolume()) != d.Volume.String() {
			continue
		}

		var near blocksync.Reader
		if g, err := s.groups.Find(describe.UUID(d.Point.GetGroup())); err == nil {
			c, _ := s.VMs(g.Name)
			image.vm, image.disk = vmrestore.Target{Libvirt: c.Libvirt, UUID: c.UUID}, strings.TrimPrefix(v.GetName(), api.MachineVolume(g.Name, ""))
			near = vmrestore.Fallback{First: g.Content(v.GetName()), Second: image}
		}

		if source, err := blocksync.NewSource(s.cluster.Conn, d.Point, v, near); err == nil {
			d.UseSource(source)
		}
	}

	return image.close
}

// vmImage is the image of a protected VM's disk. It is opened only if the gateway has no copy of
// the disk.
type vmImage struct {
	vm    vmrestore.Target
	disk  string
	once  sync.Once
	image *vmrestore.Image // nil if it cannot be opened
}

func (m *vmImage) ReadAt(p []byte, off int64) error {
	m.once.Do(func() {
		if m.vm.Libvirt != "" {
			m.image, _ = vmrestore.OpenDisk(context.Background(), m.vm, m.disk) // the provider has the content too
		}
	})
	if m.image == nil {
		return errors.ErrUnsupported
	}
	return m.image.ReadAt(p, off)
}

func (m *vmImage) close() {
	m.once.Do(func() {}) // waits for an open in progress, and prevents a later one
	if m.image != nil {
		m.image.Close()
	}
}
