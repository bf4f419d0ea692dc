package points

import (
	"context"
	"errors"
	"strings"
	"sync"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/appliance/restore/vmrestore"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/replicate/rpc"
)

// useLocalContent prepares d for a long read. At a gateway, d then fetches only the blocks that the
// gateway's host lacks, compressed. The caller calls end after its last read.
func (s *Reader) useLocalContent(d *pointdev.Device, info *rpc.PointInfo) (end func()) {
	image := &vmImage{}
	atGateway := s.proc.Role == api.RoleGateway
	for _, v := range info.GetVolumes() {
		if describe.UUID(v.GetVolume()) != d.Volume.String() {
			continue
		}

		var near blocksync.Reader
		if atGateway {
			near = s.localContent(d, v.GetName(), image)
		}

		if source, err := blocksync.NewSource(s.cluster.Conn, d.Point, v, near); err == nil {
			if !atGateway {
				source.DisableCompression()
			}
			d.UseSource(source)
		}
	}

	return func() {
		d.EndReadAhead() // it may be reading the image
		image.close()
	}
}

// localContent returns the present content of d's volume, or nil. It points image at the volume's VM.
func (s *Reader) localContent(d *pointdev.Device, volume string, image *vmImage) blocksync.Reader {
	g, err := s.groups.Find(describe.UUID(d.Point.GetGroup()))
	if err != nil {
		return nil
	}

	c, _ := s.VMs(g.Name)
	image.vm = vmrestore.Target{Libvirt: c.Libvirt, UUID: c.UUID}
	image.disk = strings.TrimPrefix(volume, api.MachineVolume(g.Name, ""))
	return vmrestore.Fallback{First: g.Content(volume), Second: image}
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
