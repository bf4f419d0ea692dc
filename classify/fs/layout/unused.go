package layout

import (
	"context"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

const (
	unusedMin      = 64 << 10 // shortest free range, in bytes, that is worth a hole
	freeQueryBytes = 16 << 30 // size of the range passed to one call of Free
)

// Unused returns up to fs.MaxRuns ranges of the volume that the file system lists as free and that
// can be zeroed without loss. A mistake here destroys files, so the layout must be confirmed, the
// free lists must pass an audit, and no file may use the ranges. If a check fails, there are no
// ranges and doubt gives the reason. The volume must not change during the call. Errors come from
// reading the volume or from ctx.
func (s Found) Unused(ctx context.Context) (unused ranges.Set, doubt string, err error) {
	if doubt, err = s.whyUntrusted(); doubt != "" || err != nil {
		return nil, doubt, err
	}

	free, err := s.listedFree(ctx)
	if err != nil {
		return nil, "", err
	}
	if sound, err := s.Audit(ctx, free); !sound || err != nil {
		return nil, "it is damaged: its lists of what is in use do not agree with each other", err
	}
	if agree, err := s.filesOutside(ctx, free); !agree || err != nil {
		return nil, "it is damaged: its files do not agree with its list of free space", err
	}

	var out []target.Range
	for _, r := range free {
		s.OnVolume(r.Off, r.Len, func(_, off, n int64) { out = append(out, target.Range{Off: off, Len: n}) })
	}

	return ranges.Union(out), "", nil
}

// whyUntrusted explains why the file system must not be trimmed. It returns "" if nothing speaks
// against it.
func (s Found) whyUntrusted() (string, error) {
	if s.beside { // A snapshot reads all unchanged blocks from its origin.
		return "its volume group has logical volumes that are not linear, and one may be a snapshot of it", nil
	}

	for _, check := range []func() (string, error){s.checkConflicts, s.FreeSpaceWarning, s.misplaced} {
		if why, err := check(); why != "" || err != nil {
			return why, err
		}
	}

	if member, _, err := trailingMD(s.on, s.Size()); member || err != nil {
		return "its device also has the signature of md", err
	}
	return "", nil
}

// listedFree returns the free space in file system offsets. It removes metadata regions, because
// ext4 lists a block group that was never used as entirely free, including its metadata.
func (s Found) listedFree(ctx context.Context) (ranges.Set, error) {
	var free, structures []target.Range
	for off := int64(0); off < s.Size() && len(free) < fs.MaxRuns; off += freeQueryBytes {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		n := min(freeQueryBytes, s.Size()-off)
		some, err := s.Free(ranges.Set{{Off: off, Len: n}})
		if err != nil {
			return nil, err
		}

		for _, r := range some.Within(off, n) {
			if r.Len >= unusedMin && len(free) < fs.MaxRuns {
				free = append(free, r)
			}
		}
	}

	err := s.FileSystem.Regions(fs.NewReadBudget(0), func(off, n int64, kind fs.Region) {
		if kind.IsMetadata() {
			structures = append(structures, target.Range{Off: off, Len: n})
		}
	})
	return ranges.Union(free).Without(ranges.Union(structures)), err
}

// filesOutside reports whether there is a root directory, all inodes can be read completely, and
// none uses a byte of free.
func (s Found) filesOutside(ctx context.Context, free ranges.Set) (bool, error) {
	avoid, rooted := true, false
	err := s.Inodes(func(ino *fs.Inode) bool {
		rooted = rooted || ino.Number == s.Root() && ino.Type == fs.Dir
		avoid = !ino.Partial && !ino.ExtraPartial && !free.Touches(ino.Record) &&
			!free.Touches(fs.Places(ino.Runs)...) && !free.Touches(ino.Nodes...) && !free.Touches(ino.Extra...)
		return avoid && ctx.Err() == nil
	})
	if err == nil {
		err = ctx.Err()
	}
	return avoid && rooted, err
}
