package clone

import (
	"errors"

	"github.com/weirstor/weir/intercept/durable"
)

// Without its map, none of a clone's blocks can be served. A clean shutdown therefore leaves a
// backup of each map. The backup describes the clone until the next start, which writes a higher
// generation to the checksum file before it accepts a write.

// writeBackup stores the final state of a closed overlay. A failure costs only redundancy, because
// an older backup is not used.
func (o *overlay) writeBackup() {
	m := o.maps
	if f, err := replace(m.fs, backupOf(m.name), encodeMap(m.head, mapState{o.present, o.check.dirty, o.check.written})); err == nil {
		_ = f.Close() // it is synced
	}
}

func backupOf(mapName string) string { return mapName + backupSuffix }

// readMapOrBackup reads the map of a volume, or its backup if the map is damaged or older and the
// backup is current.
func (f files) readMapOrBackup(v *Volume) (*header, *replayed, error) {
	h, r, err := readMap(f.fs, f.maps(v))
	if err != nil && !durable.MeansDamage(err) {
		return nil, nil, err
	}

	current, known := f.sumsGeneration(v)
	if !known || err == nil && h.generation >= current {
		return h, r, err
	}

	saved, savedRecords, savedErr := readMap(f.fs, backupOf(f.maps(v)))
	if savedErr != nil || saved.generation != current {
		return h, r, err
	}
	if err == nil {
		err = errors.New("it is an older version")
	}

	f.log.Warn("the map of a clone is damaged, and is restored from its backup", "file", f.maps(v), "err", err)
	return saved, savedRecords, nil
}

// sumsGeneration returns the generation in the header of a volume's checksum file, if that is
// valid.
func (f files) sumsGeneration(v *Volume) (generation uint64, known bool) {
	file, err := f.fs.Open(f.sums(v))
	if err != nil {
		return 0, false
	}
	defer file.Close()
	b := make([]byte, sumsHeaderBytes)
	if _, err := file.ReadAt(b, 0); err != nil {
		return 0, false
	}
	h, ok := decodeSumsHeader(b)
	return h.generation, ok && h.clone == f.id && h.volume == v.ID
}
