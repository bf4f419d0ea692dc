package points

import (
	"math/bits"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/replicate/rpc"
)

// sample is the state of a path in one recovery point.
type sample struct {
	point   *rpc.PointInfo
	until   time.Time      // the latest time that is known to select the point
	file    *api.PointFile // nil if the path does not exist
	version origin.Version
	edition int // tells large files with the same version apart
}

func (s sample) exists() bool { return s.file != nil }

func (s sample) hasContent() bool { return s.version.Size > 0 }

func (s sample) sameAs(other sample) bool {
	return s.exists() == other.exists() && s.version == other.version && s.edition == other.edition
}

func timeOf(p *rpc.PointInfo) time.Time { return time.Unix(0, p.GetTime()) }

// history is the samples of one path, oldest first. The newest one counts as the present.
type history []sample

// newestExisting returns the newest sample in which the path exists, or nil.
func (h history) newestExisting() *sample {
	for i, s := range slices.Backward(h) {
		if s.exists() {
			return &h[i]
		}
	}
	return nil
}

// versions merges neighboring samples that are the same, and returns the result newest first.
func (h history) versions(formerOf func(*rpc.PointInfo) *api.FormerGroup) []api.FileVersion {
	out := []api.FileVersion{}
	for i, s := range slices.Backward(h) {
		if i == len(h)-1 || !s.sameAs(h[i+1]) {
			out = append(out, api.FileVersion{
				File:   s.file,
				Until:  timeOf(s.point),
				Point:  describe.RPCPoint(s.point.GetPoint()),
				Former: formerOf(s.point),
			})
		}
		out[len(out)-1].From = timeOf(s.point)
	}
	return out
}

// at returns the index of the newest sample that is not after a time, or -1.
func (h history) at(t time.Time) int {
	if i := slices.IndexFunc(h, func(s sample) bool { return timeOf(s.point).After(t) }); i >= 0 {
		return i - 1
	}
	return len(h) - 1
}

// upTo returns the history as it was at a time.
func (h history) upTo(t time.Time) history { return h[:h.at(t)+1] }

// lastSame returns the index of the last sample of the run of equal ones that includes i.
func (h history) lastSame(i int) int {
	for i >= 0 && i+1 < len(h) && h[i+1].sameAs(h[i]) {
		i++
	}
	return i
}

// lastStep returns the index of the newest sample that differs from the present, or -1.
func (h history) lastStep() int {
	i := len(h) - 1
	for i >= 0 && h[i].sameAs(h[len(h)-1]) {
		i--
	}
	return i
}

// lastLoss returns the index of the newest sample with content before the present version, or -1.
// Programs often empty a file before they rewrite or delete it. So an empty version counts only if
// the path has never had content.
func (h history) lastLoss() int {
	empty := -1
	for i, s := range slices.Backward(h[:h.lastStep()+1]) {
		if s.hasContent() {
			return i
		}
		if s.exists() && empty < 0 && !h[len(h)-1].hasContent() {
			empty = i
		}
	}
	return empty
}

// isLost reports whether sample i has content that differs from the present.
func (h history) isLost(i int) bool { return i >= 0 && h[i].hasContent() && !h[i].sameAs(h[len(h)-1]) }

// growsFromNothing reports whether a path has no content in sample i, and only grows up to sample
// last. The versions in between are then those of a file that is being written.
func (h history) growsFromNothing(i, last int) bool {
	if i < 0 || last >= len(h) || h[i].hasContent() {
		return false
	}

	for ; i < last; i++ {
		if h[i].hasContent() && !h[i].sameAs(h[i+1]) && h[i+1].version.Size <= h[i].version.Size {
			return false
		}
	}
	return true
}

// lastShrinking returns the index of the sample after which the path has last begun to shrink,
// between two times. If it has not shrunk, the result is the sample of the later time.
func (h history) lastShrinking(since, until time.Time) int {
	last, found := h.at(until), -1
	for i := min(last, len(h)-2); i >= 0 && !h[i].until.Before(since); i-- {
		growth := h[i+1].version.Size - h[i].version.Size
		if growth > 0 && found >= 0 {
			break
		}
		if growth < 0 {
			found = i
		}
	}

	if found < 0 {
		return last
	}
	return found
}

// changeBetween returns the value for api.FoundVersion.Change.
func changeBetween(before, after sample) string {
	areFiles := before.version.Type == fs.File && after.version.Type == fs.File
	switch {
	case !after.exists():
		return api.VersionDeleted
	case areFiles && after.version.Size < before.version.Size && after.file.Inode == before.file.Inode:
		return api.VersionTruncated
	}
	return api.VersionChanged
}

// gap is a run of seconds, in Unix time, at whose ends the journal has not been read.
type gap struct{ first, last int64 }

// gapBetween returns the seconds that end strictly between two times.
func gapBetween(after, before time.Time) gap { return gap{after.Add(1).Unix(), before.Unix() - 1} }

func (g gap) seconds() int64 { return max(g.last-g.first+1, 0) }

// steps returns how many halvings the gap needs at most.
func (g gap) steps() int64 { return int64(bits.Len64(uint64(g.seconds()))) }

// middle returns the end of the middle second.
func (g gap) middle() time.Time { return time.Unix((g.first+g.last)/2, int64(time.Second-1)) }
