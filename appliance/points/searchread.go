package points

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/points/pointdev"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/ranges"
)

// deletionPoll is how often a slow read checks that its point still exists.
const deletionPoll = time.Second

// comparedBytes is how much of a large file is compared at a time.
const comparedBytes = 256 << 10

func groupOf(p *rpc.PointInfo) ident.GroupID {
	id, _ := rpc.ToGroup(p.GetPoint().GetGroup()) // a node has sent it
	return id
}

// precedes reports whether a is older than b. Within a group, the order does not depend on a clock.
func precedes(a, b *rpc.PointInfo) bool {
	if groupOf(a) == groupOf(b) {
		return a.GetNumber() < b.GetNumber()
	}
	return a.GetTime() < b.GetTime()
}

func (s *fileSearch) isDeleted(ctx context.Context, p *rpc.PointInfo) bool {
	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()
	_, err := cluster.FindPoint(ctx, s.cluster.Calls, p.GetPoint().GetGroup(), cluster.ExactLabel(p.GetPoint()))
	return errors.Is(err, api.ErrNotFound)
}

// open returns the volume in a point. Its reads fail after cancel, and when the point is deleted. The
// cluster treats a read of a deleted point like one of a point that is about to be stored, so the read
// would wait for it.
func (s *fileSearch) open(ctx context.Context, p *rpc.PointInfo) (*guestVolume, context.Context, context.CancelFunc, error) {
	volume, err := openVolume(s.cluster, p, volumeNames{Group: s.in.Group, Point: fmt.Sprint(p.GetPoint().GetEnd()), Volume: s.volumeIn(p)})
	if err != nil {
		return nil, nil, nil, err
	}

	ctx, cancel := context.WithCancel(ctx)
	volume.endReadsWith(ctx)
	go func() {
		defer cancel()
		for backoff.Sleep(ctx, deletionPoll) == nil {
			if s.isDeleted(ctx, p) {
				return
			}
		}
	}()
	return volume, ctx, cancel, nil
}

// read looks the path up in a point. neighbors are the samples before and after it.
func (s *fileSearch) read(ctx context.Context, p *rpc.PointInfo, neighbors []sample) (sample, error) {
	seen := sample{point: p, until: timeOf(p)}
	volume, ctx, cancel, err := s.open(ctx, p)
	if err != nil {
		return seen, err
	}
	defer cancel()

	systems, err := volume.openFiles(ctx)
	if err != nil {
		return seen, err
	}

	files := systems.Files
	s.hasFileSystem = s.hasFileSystem || files.FileSystem() != ""
	if why := files.ReplayWarning(); why != "" {
		s.note("Some points may show a change too late: %s.", why)
	}

	if !s.hasPath {
		s.typed.try(ctx, files)
	}
	if s.isScanning {
		s.path = s.typed.inVolume()
	}

	name, err := pointdev.GuestPath(ctx, files, s.path)
	if err != nil {
		return seen, err
	}

	file, err := files.Find(ctx, name)
	if file == nil {
		if why := files.PathWarning(name); err == nil && why != "" {
			s.note("Some points have parts that Weir cannot read: %s.", why)
		}
		return seen, volume.explain("ls", name, err)
	}

	s.hasPath = true
	s.isScanning = false
	seen.file = new(describeEntry(origin.Entry{Name: path.Base(file.Path), Path: file.Path, Inode: file.Inode}))

	var unhashed ranges.Set
	if seen.version, unhashed, err = file.Version(); err != nil || len(unhashed) == 0 {
		return seen, err
	}

	seen.edition, err = s.editionOf(ctx, volume, seen.version, unhashed, neighbors)
	return seen, err
}

// editionOf returns the edition of a neighbor in which a large file has the same content, or else a new
// one. places are the file's ranges on the disks.
func (s *fileSearch) editionOf(ctx context.Context, volume *guestVolume, version origin.Version, places ranges.Set,
	neighbors []sample) (int, error) {
	for _, neighbor := range neighbors {
		if neighbor.version != version {
			continue
		}

		err := s.compare(ctx, volume, neighbor.point, places)
		if !errors.Is(err, errContentDiffers) {
			return neighbor.edition, err
		}
	}

	s.editions++
	return s.editions, nil
}

var errContentDiffers = errors.New("the content differs")

// compare returns errContentDiffers unless another point has the same bytes in some ranges of the disks.
// It reads only the blocks that the index lists as changed.
func (s *fileSearch) compare(ctx context.Context, volume *guestVolume, p *rpc.PointInfo, places ranges.Set) error {
	if s.isDeleted(ctx, p) {
		selected, err := s.pointAt(ctx, groupOf(p), timeOf(p))
		if err != nil || selected.Point.GetNumber() != p.GetNumber() {
			return errDeletedMeanwhile(p)
		}
	}

	other, ctx, cancel, err := s.open(ctx, p)
	if err != nil {
		return err
	}
	defer cancel()

	var start int64 // of the disk, in the offsets of places
	for i, disk := range volume.disks() {
		onDisk := places.Within(start, disk.Size())
		for j := range onDisk {
			onDisk[j].Off -= start
		}
		start += disk.Size()

		if len(onDisk) == 0 {
			continue
		}
		if i >= len(other.disks()) {
			return errContentDiffers
		}
		if err := compareDisks(ctx, disk, other.disks()[i], onDisk); err != nil {
			return err
		}
	}
	return nil
}

func compareDisks(ctx context.Context, a, b *pointdev.Device, places ranges.Set) error {
	end := places[len(places)-1].End()
	if end > b.Size() {
		return errContentDiffers
	}

	inA, inB := make([]byte, comparedBytes), make([]byte, comparedBytes)
	return pointdev.Changed(ctx, a, b, places[0].Off, end, func(changed target.Range) error {
		for _, r := range places.Within(changed.Off, changed.Len) {
			for off := r.Off; off < r.End(); off += comparedBytes {
				n := min(r.End()-off, comparedBytes)
				if err := a.ReadAt(inA[:n], off); err != nil {
					return err
				}
				if err := b.ReadAt(inB[:n], off); err != nil {
					return err
				}
				if !bytes.Equal(inA[:n], inB[:n]) {
					return errContentDiffers
				}
			}
		}
		return ctx.Err()
	})
}

func errDeletedMeanwhile(p *rpc.PointInfo) error {
	return api.Advise(fmt.Errorf("%w: the point of %s was deleted during the search", api.ErrConflict, api.TimeText(timeOf(p))),
		"search again")
}

// pointAt returns the point that a time selects. An assembled one remains until release.
func (s *fileSearch) pointAt(ctx context.Context, group ident.GroupID, at time.Time) (cluster.Selected, error) {
	s.assembledIn[group] = true
	selected, err := s.cluster.PointAt(ctx, group, cluster.TimeQuery{Time: at, Search: s.id[:], ClusterClock: true})
	if journal := selected.Journal; journal != nil {
		s.note("Only the stored points were searched, because the journal cannot be used at present: %s.", journal.Unusable)
	}
	return selected, err
}

// release deletes the points that only this search has used, even if ctx has ended.
func (s *fileSearch) release(ctx context.Context) {
	for group := range s.assembledIn {
		if err := s.cluster.EndSearch(context.WithoutCancel(ctx), group, s.id[:]); err != nil {
			s.log.Warn("cannot delete the points of a search; they expire after a day", "group", group, "err", err)
		}
	}
	clear(s.assembledIn)
}

// sampleAt implements sampler.
func (s *fileSearch) sampleAt(ctx context.Context, h history, i int, at time.Time) (*sample, time.Time, error) {
	var before *rpc.PointInfo
	after := s.afterHistory
	if i >= 0 {
		before = h[i].point
	}
	if i+1 < len(h) {
		after = h[i+1].point
	}

	p, until, err := s.pointBetween(ctx, before, after, at)
	if p == nil {
		return nil, until, err
	}

	seen, err := s.read(ctx, p, h[max(i, 0):min(i+2, len(h))])
	switch {
	case ctx.Err() != nil:
		return nil, at, ctx.Err()
	case err != nil:
		s.noteUnreadable(err)
		if !s.isScanning { // to a scan it is a miss, so that the points before it are still read
			return nil, at, nil
		}
	}
	return &seen, until, nil
}

// pointBetween returns the point that a time selects, if it has the volume and lies between two others,
// either of which may be nil. The time is as in sampler.
func (s *fileSearch) pointBetween(ctx context.Context, before, after *rpc.PointInfo, at time.Time) (*rpc.PointInfo, time.Time, error) {
	// The groups differ if the volume has moved in between.
	var groups []ident.GroupID
	for _, p := range []*rpc.PointInfo{after, before} {
		if p != nil && !slices.Contains(groups, groupOf(p)) {
			groups = append(groups, groupOf(p))
		}
	}

	until := at
	for _, group := range groups {
		selected, err := s.pointAt(ctx, group, at)
		if errors.Is(err, api.ErrNotFound) {
			continue
		}
		if err != nil {
			return nil, at, err
		}

		// Nothing changes before the group's next point.
		if quiet := selected.Coverage.Next.Truncate(time.Second).Add(-1); len(groups) == 1 && quiet.After(at) {
			until = quiet
		}

		p := selected.Point
		isBetween := (before == nil || precedes(before, p)) && (after == nil || precedes(p, after))
		if isBetween && s.hasVolume(p) {
			return p, until, nil
		}
	}
	return nil, until, nil
}
