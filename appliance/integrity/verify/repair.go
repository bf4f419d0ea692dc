package verify

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Where the gateway can read a block, its content is right: it matches the checksum that was taken
// when a host wrote it, and hosts have based later writes on it. A provider that has other content
// has missed a write.

// judge sets out.Right for the ranges in which the volume differs from point.
func (g *verification) judge(v *intercept.Volume, point ident.Point, out *api.VerifyVolume) error {
	if len(out.Differ) == 0 {
		return nil
	}

	there := pointdev.New(g.calls, v.Name(), rpc.FromPoint(point), v.ID(), v.Size(), v.BlockSize())
	right, buf := new(api.RightSide), make([]byte, leaf.BlockSize)
	for _, r := range out.Differ {
		for off, end := r.Off, min(r.Off+r.Len, v.Size()); off < end; off += leaf.BlockSize {
			p := buf[:min(leaf.BlockSize, end-off)]
			side, err := &right.Gateway, poison.Read(v.ID(), v.Inspect, p, off)
			if errors.Is(err, intercept.ErrNotKept) {
				err = checkLeaf(v, off)
			}
			if isDamage(err) {
				side, err = &right.Provider, there.ReadAt(p, off)
			}
			if isDamage(err) {
				side, err = &right.Neither, nil
			}
			if err != nil {
				return err
			}

			*side += int64(len(p))
		}
	}

	out.Right = right
	return nil
}

// checkLeaf returns damage if the leaf of the block at off is lost.
func checkLeaf(v *intercept.Volume, off int64) error {
	var l [1]leaf.Leaf
	if err := v.Leaves(v.Scheme(), l[:], off/leaf.BlockSize); err != nil || l[0] != leaf.Bad {
		return err
	}
	return &target.MediumError{Off: off, Len: leaf.BlockSize, Err: intercept.ErrNotKept}
}

func isDamage(err error) bool { return errors.As(err, new(*target.MediumError)) }

// RepairVolume implements admin.Verifier.
func (s *Verifier) RepairVolume(ctx context.Context, volume string, report func(api.Progress)) (out api.VolumeRepair, err error) {
	g, v, err := s.groups.Volume(volume)
	if err != nil {
		return out, err
	}
	if err := errors.Join(s.comparable(ctx, g.Path.ID()), g.CheckFirstSync(v)); err != nil {
		return out, err
	}

	x := &verification{
		path:        g.Path,
		conn:        s.cluster.Conn,
		calls:       s.cluster.Calls,
		sealedPoint: g.SealAndCommit,
		holdSealed:  func(context.Context) (func(), error) { return func() {}, nil },
	}

	release, err := g.HoldSealed(ctx) // for the whole repair
	if err != nil {
		return out, err
	}
	defer release()

	err = g.WhileOpen(ctx, func(ctx context.Context) (err error) {
		if out.After, err = x.verifyVolume(ctx, v, report); err != nil || out.After.Right == nil {
			return err
		}
		if err := repair(ctx, g, v, &out, report); err != nil {
			return err
		}
		out.After, err = x.verifyVolume(ctx, v, report)
		return err
	})
	if err == nil {
		s.alerts.Verified(out.After)
	}
	return out, err
}

// repair repairs the differences that out.After lists.
func repair(ctx context.Context, g *group.Group, v *intercept.Volume, out *api.VolumeRepair, report func(api.Progress)) error {
	found, stamp := out.After, time.Now().UTC().Format("20060102-150405")
	if found.Right.Provider > 0 {
		saved := &savedBlocks{fs: g.Proc.Files.FS(), path: intercept.RepairFile(g.Home.Dir(), v.ID(), stamp)}
		defer saved.close()
		for _, r := range found.Differ {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := v.Restore(target.Range{Off: r.Off, Len: r.Len}, saved.save); err != nil {
				return err
			}
		}
		if saved.file != nil {
			out.Saved = saved.path
		}
		g.Event("warning", "volume.repaired", fmt.Sprintf("%d bytes of volume %s were copied from the provider", found.Right.Provider, v.Name()))
	}

	if found.Right.Gateway == 0 {
		return nil
	}

	out.Snapshot = "before-repair-" + stamp
	end, err := g.Path.Seal(ctx, out.Snapshot)
	if err != nil {
		return g.SealError(err)
	}

	_, err = g.AwaitCommit(ctx, end, report)
	if err == nil {
		report(api.Progress{What: "sending the blocks of " + v.Name() + " that differ", Unit: "bytes"})
		err = g.Shipper.SendDifferences(ctx, v.ID())
	}

	if err == nil {
		g.Event("warning", "volume.repaired", fmt.Sprintf("%d bytes of volume %s were sent to the provider again; snapshot %s has its earlier content",
			found.Right.Gateway, v.Name(), out.Snapshot))
	}

	return err
}

// savedBlocks is a sparse image with the blocks that a repair overwrites. Its file is created with
// the first block.
type savedBlocks struct {
	fs   vfs.FS
	path string
	file vfs.File
}

func (s *savedBlocks) save(p []byte, off int64) (err error) {
	if s.file == nil {
		if s.file, err = s.fs.Create(s.path); errors.Is(err, os.ErrExist) { // from a repair in the same second
			s.file, err = s.fs.Open(s.path)
		}
		if err != nil {
			return err
		}
		if err := s.fs.SyncDir(filepath.Dir(s.path)); err != nil {
			return err
		}
	}

	if _, err := s.file.WriteAt(p, off); err != nil {
		return err
	}
	return s.file.Datasync()
}

func (s *savedBlocks) close() {
	if s.file != nil {
		_ = s.file.Close() // every block is synced
	}
}
