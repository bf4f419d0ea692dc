package restoregroup

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate"
)

// hashBytes returns the size of a group's leaf tables, which is 0.2% of its data. A failback builds
// them a second time.
func hashBytes(g *group.Group) (n int64) {
	entries, _ := os.ReadDir(g.Home.Dir()) // the group reports a directory that cannot be read
	for _, e := range entries {
		if info, err := e.Info(); err == nil && filepath.Ext(e.Name()) == ".leaf" {
			n += info.Sys().(*syscall.Stat_t).Blocks * 512
		}
	}
	return n
}

// CheckReady returns an error unless the gateway has the space to fail a group back after 1% of its
// data has changed.
func CheckReady(g *group.Group) error {
	return freeSpace(g.Home).Check("a failback after a change of 1% of the data", 6*hashBytes(g))
}

// CheckFits returns an error if a failback to the point of h would run out of space, or does not
// fit into an adopted device.
func CheckFits(ctx context.Context, g *group.Group, h replicate.Head) error {
	if !WritesInPlace(g, h.Point.Group) {
		opt := replicate.RestoreOptions{
			Group:      h.Point.Group,
			Content:    g.Remote,
			Dir:        g.Home.RestoringDir(),
			CheckSpace: spaceCheck(g.Home),
		}
		return opt.CheckSpaceForHead(ctx)
	}

	for _, there := range h.Volumes {
		if err := checkDevice(group.VolumeIn(g.Path, there.Volume.String()), there.Size); err != nil {
			return err
		}
	}

	if Overwritten(g.Home) { // the rounds check each further write
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()

	base, err := unsentBase(ctx, g, "")
	if err != nil {
		return err
	}

	var need atomic.Int64
	need.Store(hashBytes(g) + g.Path.Pending().Bytes)
	daemon.InParallel(len(h.Volumes), func(i int) {
		there := h.Volumes[i]
		if there.Partial {
			return
		}

		source := g.Remote.Source(h.Point, there, nil)
		var changed int64 // after an error, too, the rounds check each write
		if group.VolumeIn(g.Path, there.Volume.String()) == nil {
			changed, _ = source.DataBytes(ctx)
		} else {
			changed, _ = source.BytesChangedSince(ctx, base.GetPoint())
		}
		need.Add(changed)
	})

	return freeSpace(g.Home).Check("the failback", need.Load())
}

// checkDevice returns an error if v has adopted a block device of less than size bytes. v may be
// nil.
func checkDevice(v *intercept.Volume, size int64) error {
	if v == nil || v.Image() == "" || size <= v.Size() {
		return nil
	}
	if info, err := os.Stat(v.Image()); err != nil || info.Mode().IsRegular() {
		return err
	}

	device, err := os.Open(v.Image())
	if err != nil {
		return err
	}
	defer device.Close()

	have, err := device.Seek(0, io.SeekEnd)
	if err == nil && have < size {
		return api.Advise(fmt.Errorf("%w: volume %s has grown to %d bytes, and its device %s has %d",
			api.ErrConflict, v.Name(), size, v.Image(), have), "enlarge the device")
	}

	return err
}
