package layout

import (
	"context"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
)

const (
	unusedMin  = 64 << 10 // bytes in a row; less is not worth a hole
	askedBytes = 16 << 30 // whose free space is asked for at once
)

// Unused returns, in offsets of the volume, what of a file system can become zeroes without loss: up to fs.MaxRuns ranges that its lists
// call free. A mistake here destroys files, so the lists alone are not believed: they must pass an audit, all places of every file must avoid them,
// and on any doubt there are no ranges, and doubt says why, for people. The volume must not change meanwhile.
// Errors are those of reading it, and of ctx.
func (s Found) Unused(ctx context.Context) (unused fs.Ranges, doubt string, err error) {
	if doubt, err = s.doubt(); doubt != "" || err != nil {
		return nil, doubt, err
	}
	free, err := s.listedFree(ctx)
	if err != nil {
		return nil, "", err
	}
	if sound, err := s.Audit(ctx, free); !sound || err != nil {
		return nil, "it is damaged: its lists of what is in use do not agree with each other", err
	}
	if agree, err := s.filesAvoid(ctx, free); !agree || err != nil {
		return nil, "it is damaged: its files do not agree with its list of free space", err
	}
	var out []target.Range
	for _, r := range free {
		s.OnVolume(r.Off, r.Len, func(_, off, n int64) { out = append(out, target.Range{Off: off, Len: n}) })
	}
	return fs.Union(out), "", nil
}

func (s Found) doubt() (string, error) {
	if s.beside { // a snapshot reads from its origin all that was not written since
		return "its volume group has logical volumes that are not linear, and one may be a snapshot of it", nil
	}
	if other, err := s.overlaid(); other != "" || err != nil {
		return "its place also has the signature of " + other, err
	}
	return s.FreeMatters()
}

// overlaid names what else claims the file system's place. Not all programs wipe the superblock of what was there before them.
func (s Found) overlaid() (string, error) {
	for _, sig := range signatures {
		if is, err := sig.on(s.on); is && sig.kind != s.Kind() || err != nil {
			return sig.kind, err
		}
	}
	other := &Layout{add: func(int64, int64, fs.Region) {}}
	for _, into := range []func(*layer, string, int) (bool, error){other.array, other.physical, other.partitions} {
		if found, err := into(s.on, "", maxDepth); found || err != nil {
			return other.Name(), err
		}
	}
	return "", nil
}

// listedFree returns the free space in offsets of the file system. A group of ext4 that was never used counts as free with its structures,
// so these are taken out.
func (s Found) listedFree(ctx context.Context) (fs.Ranges, error) {
	var free, structures []target.Range
	for off := int64(0); off < s.Size() && len(free) < fs.MaxRuns; off += askedBytes {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		n := min(askedBytes, s.Size()-off)
		some, err := s.Free(fs.Ranges{{Off: off, Len: n}})
		if err != nil {
			return nil, err
		}
		for _, r := range some.Within(off, n) {
			if r.Len >= unusedMin && len(free) < fs.MaxRuns {
				free = append(free, r)
			}
		}
	}
	err := s.FileSystem.Regions(fs.NewFuel(0), func(off, n int64, kind fs.Region) {
		if kind.IsMetadata() {
			structures = append(structures, target.Range{Off: off, Len: n})
		}
	})
	return fs.Union(free).Without(fs.Union(structures)), err
}

// filesAvoid reports whether there is a root directory, all inodes can be read, and none has anything in free.
func (s Found) filesAvoid(ctx context.Context, free fs.Ranges) (bool, error) {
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
