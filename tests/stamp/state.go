package stamp

import (
	"fmt"
	"slices"
)

// State maps each block to the write whose stamp it holds. Blocks of zeroes are omitted.
type State map[Place]ID

// Of returns the part of s that belongs to the given volumes.
func (s State) Of(volumes ...uint32) State {
	part := State{}
	for p, id := range s {
		if slices.Contains(volumes, p.Volume) {
			part[p] = id
		}
	}
	return part
}

// Reader reads a volume.
type Reader interface {
	ReadAt(p []byte, off int64) error
}

// ReadState reads a volume of size bytes from r and adds its stamps to s. It fails at the first
// block that is torn, misplaced or from another history.
func (h *History) ReadState(s State, volume uint32, r Reader, size int64) error {
	buf := make([]byte, 1<<20)
	for off := int64(0); off < size; off += int64(len(buf)) {
		p := buf[:min(int64(len(buf)), size-off)]
		if err := r.ReadAt(p, off); err != nil {
			return fmt.Errorf("read volume %d at %d+%d: %w", volume, off, len(p), err)
		}

		for i := 0; i+BlockSize <= len(p); i += BlockSize {
			place := Place{volume, (off + int64(i)) / BlockSize}
			id, err := read(p[i:i+BlockSize], h.seed, place)
			if err != nil {
				return err
			}
			if id != 0 {
				s[place] = id
			}
		}
	}

	return nil
}
