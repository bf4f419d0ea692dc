package protectservice

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/release"
)

// refusePartialCopy refuses to seal a server's round that has only a part of a RAID array, volume
// group or file system, unless the agent has sent its release. Only then is it known that the agent
// itself fails such a round if the incomplete part is mounted. The check reads a few headers of the
// local copy, which every server has.
func (m *machine) refusePartialCopy(ctx context.Context, id string) error {
	r, _ := m.find(id) // the seal reports the error
	if release.Greeted(ctx) || r == nil || m.stored.Load().Kind != api.SourceServer {
		return nil
	}

	var disks []layout.Disk
	for name, v := range r.volumes {
		disks = append(disks, layout.Disk{View: inspectedVolume{v}, Name: name, Size: v.Size()})
	}

	sets, _ := layout.FindSets(disks) // a layout that cannot be read is no evidence
	if !slices.ContainsFunc(sets, func(s layout.Set) bool { return len(s.Broken) > 0 }) {
		return nil
	}

	return api.Advise(fmt.Errorf("%w: the storage of machine %s also lies on a disk that is not protected", api.ErrConflict, m.name),
		"upgrade the agent to release %s; it protects that disk too, unless the disks were named", release.Current)
}

// inspectedVolume reads a volume without counting the reads as a host's.
type inspectedVolume struct{ volume *intercept.Volume }

func (v inspectedVolume) ReadAt(p []byte, off int64) error { return v.volume.Inspect(p, off) }
