package vm

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/target/ranges"
)

// Written describes what a restore has done to a disk.
type Written struct {
	Ranges ranges.Set // outside them, the disk equals its copy
	Stamp  string     // the WriteStamp of its active image afterwards
}

// baseline says that a disk with a stamp differs from the copy of a sealed round only in some
// ranges.
type baseline struct {
	round    string
	stamp    string // empty if the round has read a running VM
	changed  ranges.Set
	restored bool
}

// baselineOf returns what is known about a disk whose copy descends from a round.
func (s *Source) baselineOf(disk, round string) baseline {
	if round == "" {
		return baseline{}
	}
	if b := s.restoredBaselines()[disk]; b.round == round {
		return b
	}
	return baseline{round: round, stamp: s.state.base(disk, round).Stamp}
}

// trackedSince returns the argument for Config.tracking that finds the bitmap of the changes since
// a disk's baseline.
func (s *Source) trackedSince(disk, round string) string {
	if stamp := s.baselineOf(disk, round).stamp; stamp != "" {
		return startID(stamp)
	}
	return round
}

// NoteWritten makes the next round read only the written ranges of disks, and what the VM changes
// after TrackStart. since has the sealed round that each disk was equal to. The VM must be shut
// off, and no round may be running. An error only says why a disk will be read in full. Unlike a
// round, it accepts block devices and shared files, so a comparison must follow.
func (s *Source) NoteWritten(ctx context.Context, since map[string]string, disks map[string]Written) (unknown error) {
	inv, err := s.inspectHypervisor(ctx)
	if err != nil {
		return err
	} else if inv.Running {
		return errors.New("the VM was started before its changes could be tracked")
	}

	all := map[string]baseline{}
	var images []disk
	for _, d := range inv.Disks {
		w, listed := disks[d.Name]
		if !listed || since[d.Name] == "" {
			continue
		}

		err := inspectImage(ctx, &d)
		if stamp, failed := WriteStamp(d.Image); err == nil && (failed != nil || stamp != w.Stamp) {
			err = errors.New("it has changed since it was restored")
		}

		if err != nil {
			unknown = errors.Join(unknown, fmt.Errorf("disk %s: %w", d.Name, err))
			continue
		}

		all[d.Name] = baseline{
			round:    since[d.Name],
			stamp:    d.Stamp,
			changed:  wholeChunks(w.Ranges).Within(0, d.Size),
			restored: true,
		}

		images = append(images, d)
	}

	s.restored.Store(&all)
	expectErr := s.starts.expect(images)
	storeErr := s.storeBaselines(all)
	return errors.Join(unknown, expectErr, storeErr)
}

// wholeChunks rounds ranges outwards.
func wholeChunks(set ranges.Set) ranges.Set {
	const chunk = protect.ChunkBytes
	out := make(ranges.Set, len(set))
	for i, r := range set {
		out[i].Off = r.Off / chunk * chunk
		out[i].Len = (r.End()+chunk-1)/chunk*chunk - out[i].Off
	}
	return ranges.Union(out)
}

// ExpectStart is like NoteWritten and TrackStart for a VM that has no Source yet, and whose disks
// have no changed ranges. A later Source with the same owner finds the bitmaps if the gateway names
// the IDs in since as the rounds that the copies descend from.
func ExpectStart(ctx context.Context, c Config, disks map[string]Written) (since map[string]string, track func(context.Context) error, unknown error) {
	s, since := &Source{config: c}, map[string]string{}
	for name := range disks {
		since[name] = "untracked" // no bitmap has this name
	}
	unknown = s.NoteWritten(ctx, since, disks)
	for name, round := range since {
		since[name] = s.trackedSince(name, round)
	}
	return since, s.TrackStart, unknown
}
