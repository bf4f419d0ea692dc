package diskimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

var (
	// ErrCheckpoint says that an image holds only what differs from another one.
	ErrCheckpoint = errors.New("it is a checkpoint: it holds only what differs from its parent")
	// ErrUnknown says that an image uses something of its format that is not understood.
	ErrUnknown = errors.New("not known")
)

// What is understood of the flags that QEMU passes over. It refuses unknown features of qcow2 and QED itself.
const (
	vhdFeaturesKnown = 0x3     // temporary; always set
	vmdkFlagsKnown   = 0x3ffff // readers may pass over the lower 16; compressed grains, markers
)

// Kinds of VHD and VDI.
const (
	vhdFixed, vhdDynamic, vhdDifferencing = 2, 3, 4
	vdiDynamic, vdiFixed, vdiDifferencing = 1, 2, 4
)

var le, be = binary.LittleEndian, binary.BigEndian

// Stated returns the size in bytes that an image, of a format as QEMU calls it, states for its disk in its first or last sector; 0: it
// states none there. ErrCheckpoint, ErrUnknown.
func Stated(format string, head, tail []byte) (uint64, error) {
	switch format {
	case "qcow", "qcow2":
		return be.Uint64(head[24:]), nil
	case "qed":
		return le.Uint64(head[48:]), nil
	case "parallels":
		if bytes.HasPrefix(head, []byte("WithoutFreeSpace")) {
			return uint64(le.Uint32(head[36:])) * Sector, nil
		}
		return le.Uint64(head[36:]) * Sector, nil
	case "vdi":
		return le.Uint64(head[368:]), kindOf(le.Uint32(head[76:]), vdiFixed, vdiDynamic, vdiDifferencing)
	case "vmdk":
		if bytes.HasPrefix(head, []byte("KDMV")) {
			return le.Uint64(head[12:]) * Sector, knownFlags(le.Uint32(head[8:]), vmdkFlagsKnown)
		}
	case "vpc":
		for _, f := range [][]byte{tail, tail[1:], head} { // the footer, or the copy that most begin with
			if bytes.HasPrefix(f, []byte("conectix")) {
				return be.Uint64(f[48:]), errors.Join(kindOf(be.Uint32(f[60:]), vhdFixed, vhdDynamic, vhdDifferencing),
					knownFlags(be.Uint32(f[8:]), vhdFeaturesKnown))
			}
		}
		return 0, errors.New("the VHD has no footer: it is cut off")
	}
	return 0, nil
}

func kindOf(kind, fixed, dynamic, differencing uint32) error {
	switch kind {
	case fixed, dynamic:
		return nil
	case differencing:
		return ErrCheckpoint
	}
	return fmt.Errorf("its kind %d is %w", kind, ErrUnknown)
}

func knownFlags(flags, known uint32) error {
	if flags&^known != 0 {
		return fmt.Errorf("its flags %#x are %w", flags&^known, ErrUnknown)
	}
	return nil
}
