package intercept

import (
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// Epoch is a sealed interval of the log on its way to the provider. It pins what its views need until Release.
type Epoch struct {
	shadows  *shadows
	first    ident.Seq
	end      ident.Seq
	name     string
	sealedAt time.Time
	layer    *layer // what of it the base did not have when it was taken; nil: nothing
	before   *table // the volume table at the last committed point
	after    *table // and at the end
	old, new *pinnedPoint
	vols     []EpochVolume
	pieces   map[uint32]*piece // of volumes that the provider does not have in full, by number
	taken    time.Time
}

// EpochVolume is one volume as it is at the end of an epoch, changed or not. Volumes that were deleted are absent.
type EpochVolume struct {
	ID        ident.VolumeID
	Name      string
	Size      int64 // bytes
	OldSize   int64 // at the last committed point; 0: it was not there
	BlockSize int   // bytes
	Created   bool  // it did not exist at the last committed point
	Partial   bool  // at the end of the epoch the provider does not have all of it: what is missing reads as zeroes
	Extents   []Extent
	Old       View  // at the last committed point
	New       View  // at the end of the epoch
	HostBytes int64 // that the host wrote in the epoch
}

// Extent is a range that an epoch wrote, with the in-path tag of what was written last in it. Extents are sorted by
// Off, do not overlap, and neighbours differ in Zero or Tag.
type Extent struct {
	Off, Len int64 // bytes; Len > 0
	Zero     bool  // the range reads as zeroes
	Tag      classify.Tag
}

// First is the first sequence of the epoch, End the last.
func (e *Epoch) First() ident.Seq { return e.first }
func (e *Epoch) End() ident.Seq   { return e.end }

// Name is that of the named point that the epoch ends with; "" if it has none.
func (e *Epoch) Name() string { return e.name }

// SealedAt is the gateway's time at its end.
func (e *Epoch) SealedAt() time.Time { return e.sealedAt }

// Volumes returns the volumes at the end of the epoch, in the order of their creation. The slice and what it refers to
// must not be changed.
func (e *Epoch) Volumes() []EpochVolume { return e.vols }

// Release gives up the views; reads through them fail afterwards. An epoch must be released after Committed before it
// can be destaged; Return releases it.
func (e *Epoch) Release() {
	e.old.release()
	e.new.release()
	e.shadows.prune()
}

// appendExtent appends x, joined to the last extent where that differs in nothing.
func appendExtent(list []Extent, x Extent) []Extent {
	if n := len(list); n > 0 {
		if last := &list[n-1]; last.Off+last.Len == x.Off && last.Zero == x.Zero && last.Tag == x.Tag {
			last.Len += x.Len
			return list
		}
	}
	return append(list, x)
}

// hostBytes is what hosts wrote in the epoch.
func (e *Epoch) hostBytes() int64 {
	var n int64
	for i := range e.vols {
		n += e.vols[i].HostBytes
	}
	return n
}
