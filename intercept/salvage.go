package intercept

import (
	"errors"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/poison"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// Salvager is implemented by the views of an epoch.
type Salvager interface {
	// Salvage is like View.ReadAt, but fills the sectors that are certainly lost with poison. It is
	// for content of which the provider has no copy. It still fails with ErrGivenUp, and if the
	// cause may be temporary. off must be at a sector boundary, and so must the end of p.
	Salvage(p []byte, off int64) error
}

var _ Salvager = (*view)(nil)

func (v *view) Salvage(p []byte, off int64) error {
	first := v.ReadAt(p, off)
	if !isDamage(first) || errors.Is(first, ErrGivenUp) || unreadable(first) && !v.hasBadSectors() || v.pin.content.postponeLoss(v.base) {
		return first
	}

	var readFailure error
	damage, poisoned := v.pin.shadows.dir.damage, false
	for at, end := off, off+int64(len(p)); at < end; at = alignUp(at + 1) {
		block := p[at-off : min(alignUp(at+1), end)-off]
		if v.ReadAt(block, at) == nil {
			continue
		}

		for i := 0; i < len(block); i += poison.SectorBytes {
			sector := block[i:][:poison.SectorBytes]
			switch err := v.ReadAt(sector, at+int64(i)); {
			case err == nil:
				continue
			case unreadable(err):
				readFailure = err
			case !errors.Is(err, errLeaf) && !wal.IsDamage(err):
				return err
			}

			poison.Fill(v.base.id, sector)
			damage.suspect(v.base.number, at, 1)
			poisoned = true
		}
	}

	if readFailure != nil && !v.hasBadSectors() {
		return readFailure
	}

	if v.failed.take(); poisoned { // the epoch can be sent after all
		damage.repaired(v.pin.shadows.dir.path, "blocks of volume "+v.base.id.String()+" were lost before they were replicated; replication "+
			"continues, and the recovery points that contain them are marked as damaged")
	}

	return nil
}

func (v *view) hasBadSectors() bool {
	return v.pin.shadows.ledger.hasBadSectors(v.base, v.pin.shadows.dir)
}

// salvagingView is a View that reads with Salvage.
type salvagingView struct{ Salvager }

func (v salvagingView) ReadAt(p []byte, off int64) error { return poison.InSectors(p, off, v.Salvage) }

// badSectorBytesMax is the most damage in a volume that is put down to bad sectors. More suggests
// that a part of the storage is offline, and may come back.
const badSectorBytesMax = 16 << 20

// hasBadSectors reports whether a failed read of b's volume means a bad sector: the group's disk
// and that of an adopted image are online, and little of the volume is affected.
func (lg *ledger) hasBadSectors(b *base, dir *groupDir) bool {
	_, total := dir.damage.ranges(b.number, 0, 0, 0)
	return total <= badSectorBytesMax && b.imageOnline(dir) && lg.refresh() == nil
}

// imageOnline reports whether some block of an adopted image can be read from its disk. It returns
// true if b is not adopted.
func (b *base) imageOnline(dir *groupDir) bool {
	const probes = 16
	if b.path == "" {
		return true
	}

	size, err := b.file.Size()
	if err != nil {
		return false
	}

	raw, _ := baseNames(dir.path, b.id)
	uncached, err := dir.fs.OpenDirect(raw)
	if err != nil {
		return false
	}
	defer uncached.Close()

	p := vfs.AlignedBuffer(vfs.DirectAlign)
	for i := range int64(probes) {
		off, err := b.file.NextData(size / probes * i) // a hole is read without the disk
		if err != nil {
			continue
		}
		if n, _ := uncached.ReadAt(p, off/vfs.DirectAlign*vfs.DirectAlign); n > 0 {
			return true
		}
	}

	return false
}

// readAround fills p with whole blocks of the file at off, like readBlocks, and returns the indexes
// of the blocks that have a bad sector. It zeroes those in p.
func (b *base) readAround(p []byte, off int64) (bad []int, err error) {
	for i := range len(p) / leaf.BlockSize {
		block := p[i*leaf.BlockSize:][:leaf.BlockSize]
		if err := b.readBlocks(block, off+int64(i)*leaf.BlockSize); unreadable(err) {
			clear(block)
			bad = append(bad, i)
		} else if err != nil {
			return nil, readError(err, "base", off, len(p))
		}
	}
	return bad, nil
}
