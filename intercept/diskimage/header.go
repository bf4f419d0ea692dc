package diskimage

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
)

var (
	// ErrCheckpoint means that the image is a differencing image, which holds only the changes from
	// its parent.
	ErrCheckpoint = errors.New("it is a checkpoint: it holds only what differs from its parent")
	// ErrUnknown means that the image uses an unsupported feature of its format.
	ErrUnknown = errors.New("not known")
)

// These are the supported flags of the formats for which QEMU ignores unknown ones. For qcow2 and
// QED, QEMU rejects unknown features itself.
const (
	vhdFeaturesKnown = 0x3     // temporary; always set
	vmdkFlagsKnown   = 0x3ffff // the lower 16 bits, which readers may ignore; compressed grains; markers
)

// Kinds of VHD and VDI.
const (
	vhdFixed, vhdDynamic, vhdDifferencing = 2, 3, 4
	vdiDynamic, vdiFixed, vdiDifferencing = 1, 2, 4
)

var le, be = binary.LittleEndian, binary.BigEndian

// DeclaredSize returns the disk size in bytes that an image declares in its first or last sector,
// or 0 if it declares none there. format is QEMU's name for the format. It returns ErrCheckpoint or
// ErrUnknown for an image that cannot be used.
func DeclaredSize(format string, head, tail []byte) (uint64, error) {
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
			return le.Uint64(head[12:]) * Sector, checkFlags(le.Uint32(head[8:]), vmdkFlagsKnown)
		}
	case "vpc":
		for _, f := range [][]byte{tail, tail[1:], head} { // the footer, or its copy at the start of most files
			if bytes.HasPrefix(f, []byte("conectix")) {
				return be.Uint64(f[48:]), errors.Join(kindOf(be.Uint32(f[60:]), vhdFixed, vhdDynamic, vhdDifferencing),
					checkFlags(be.Uint32(f[8:]), vhdFeaturesKnown))
			}
		}
		return 0, errors.New("the VHD has no footer: it is truncated")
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

func checkFlags(flags, known uint32) error {
	if flags&^known != 0 {
		return fmt.Errorf("its flags %#x are %w", flags&^known, ErrUnknown)
	}
	return nil
}
