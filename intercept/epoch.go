package intercept

import (
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
)

// Epoch is a sealed interval of the log that is being replicated to the provider. It pins the data that its views need until
// Release is called.
type Epoch struct {
	shadows  *shadows
	first    ident.Seq
	end      ident.Seq
	name     string
	sealedAt time.Time
	layer    *layer // the part that was not destaged when the epoch was taken; nil if none
	before   *table // the volume table at the last committed point
	after    *table // the volume table at the end of the epoch
	old, new *pinnedPoint
	vols     []EpochVolume
	pieces   map[uint32]*piece // first-sync pieces, by volume number
	taken    time.Time
}

// EpochVolume describes one volume at the end of an epoch, whether or not it changed. Deleted volumes are omitted.
type EpochVolume struct {
	ID        ident.VolumeID
	Name      string
	Size      int64 // bytes
	OldSize   int64 // size at the last committed point; 0 if the volume did not exist
	BlockSize int   // bytes
	Created   bool  // it did not exist at the last committed point
	Partial   bool  // the provider lacks part of the volume even after this epoch; that part reads as zeroes
	Extents   []Extent
	Old       View  // at the last committed point
	New       View  // at the end of the epoch
	HostBytes int64 // bytes that the host wrote during the epoch
}

// Extent is a range that an epoch wrote, with the tag of the last write to it. Extents are sorted by Off and do not overlap.
// Adjacent extents differ in Zero or Tag.
type Extent struct {
	Off, Len int64 // bytes; Len > 0
	Zero     bool  // the range reads as zeroes
	Tag      classify.Tag
}

// First and End return the first and the last sequence number of the epoch.
func (e *Epoch) First() ident.Seq { return e.first }
func (e *Epoch) End() ident.Seq   { return e.end }

// Name returns the name of the point at which the epoch ends, or "" if the point has no name.
func (e *Epoch) Name() string { return e.name }

// SealedAt returns the time at which the epoch was sealed, by the gateway's clock.
func (e *Epoch) SealedAt() time.Time { return e.sealedAt }

// Volumes returns the volumes at the end of the epoch, in the order of their creation. The caller must not modify the slice or
// anything that it refers to.
func (e *Epoch) Volumes() []EpochVolume { return e.vols }

// Release releases the views; later reads through them fail. A committed epoch is not destaged until it is released. Return
// releases the epoch itself.
func (e *Epoch) Release() {
	e.old.release()
	e.new.release()
	e.shadows.prune()
}

// appendExtent appends x to list, or extends the last extent if x is adjacent and has the same attributes.
func appendExtent(list []Extent, x Extent) []Extent {
	if n := len(list); n > 0 {
		if last := &list[n-1]; last.Off+last.Len == x.Off && last.Zero == x.Zero && last.Tag == x.Tag {
			last.Len += x.Len
			return list
		}
	}
	return append(list, x)
}

// hostBytes returns the number of bytes that hosts wrote during the epoch.
func (e *Epoch) hostBytes() int64 {
	var n int64
	for i := range e.vols {
		n += e.vols[i].HostBytes
	}
	return n
}
