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
}

func (s sample) exists() bool { return s.file != nil }

func (s sample) sameAs(other sample) bool {
	return s.exists() == other.exists() && s.version == other.version
}

func timeOf(p *rpc.PointInfo) time.Time { return time.Unix(0, p.GetTime()) }

// history is the samples of one path, oldest first.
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
func (h history) versions() (out []api.FileVersion) {
	for i, s := range slices.Backward(h) {
		if i == len(h)-1 || !s.sameAs(h[i+1]) {
			out = append(out, api.FileVersion{File: s.file, Until: timeOf(s.point), Point: describe.RPCPoint(s.point.GetPoint())})
		}
		out[len(out)-1].From = timeOf(s.point)
	}
	return out
}

// lastLoss returns the index of the newest sample before the present version in which the path
// exists, or -1. It prefers a sample with content, because programs often empty a file before they
// rewrite or delete it.
func (h history) lastLoss() int {
	present := len(h) - 1
	for present > 0 && h[present-1].sameAs(h[present]) {
		present--
	}

	empty := -1
	for i, s := range slices.Backward(h[:present]) {
		if s.version.Size > 0 {
			return i
		}
		if s.exists() && empty < 0 {
			empty = i
		}
	}
	return empty
}

// fullerDirectory returns the newest sample before i in which a directory had more entries, if the
// directory is empty or gone after i. The deletion of a tree can span several points.
func (h history) fullerDirectory(i int) *sample {
	if h[i].version.Type != fs.Dir || h[i+1].version.Size > 0 {
		return nil
	}

	for j, s := range slices.Backward(h[:i]) {
		if s.version.Type == fs.Dir && s.version.Size > h[i].version.Size {
			return &h[j]
		}
	}
	return nil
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

// midpoint returns the middle one of the ends of seconds that lie strictly between two times, and
// how many halvings they need at most. steps is 0 if there is none.
func midpoint(after, before time.Time) (middle time.Time, steps int64) {
	first, last := after.Add(1).Unix(), before.Unix()-1
	if first > last {
		return time.Time{}, 0
	}
	return time.Unix((first+last)/2, int64(time.Second-1)), int64(bits.Len64(uint64(last - first + 1)))
}
