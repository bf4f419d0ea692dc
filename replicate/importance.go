package replicate

import (
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/fair"
)

// bulkBytesMin is the amount of bulk data below which an epoch is important whatever else it holds.
const bulkBytesMin = 1 << 20

// important reports whether an epoch consists mostly of metadata and small changes, according to
// its tags. An epoch is committed as a whole, so its writes cannot have different priorities.
func important(volumes []intercept.EpochVolume) bool {
	var bulk int64
	for i := range volumes {
		for _, x := range volumes[i].Extents {
			if !x.Zero && x.Tag.Bulk() {
				bulk += x.Len
			}
		}
	}
	return bulk < max(bulkBytesMin, dataBytes(volumes)/2)
}

func (s *share) all() []*fair.Share { return []*fair.Share{s.buffers, s.workers, s.link} }

func (s *share) setImportant(important bool) {
	for _, f := range s.all() {
		f.SetImportant(important)
	}
}

// Priority returns the group's weight, and whether the epoch that is being sent overtakes the bulk
// data of the Pool's other groups. It is safe for concurrent use.
func (s *Shipper) Priority() fair.Priority { return s.share.link.Priority() }
