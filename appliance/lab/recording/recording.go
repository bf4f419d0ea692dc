package recording

import (
	"encoding/binary"
	"errors"
	"fmt"
)

const (
	magic       = "WEIRREC1"
	headerBytes = 17

	// VolumeBytes is the size of a recorded volume.
	VolumeBytes = 512 << 20
)

// The kinds of record.
const (
	kindWrite = 1
	kindZero  = 2
	kindSeal  = 3
)

// Write is one request of a host.
type Write struct {
	Off, Len int64  // bytes
	Data     []byte // nil if the range was zeroed or discarded
}

// Epoch lists the writes of one epoch in their order.
type Epoch []Write

// Encode returns the file that holds epochs.
func Encode(epochs []Epoch) []byte {
	b := []byte(magic)
	add := func(kind byte, w Write) {
		b = binary.LittleEndian.AppendUint64(append(b, kind), uint64(w.Off))
		b = append(binary.LittleEndian.AppendUint64(b, uint64(w.Len)), w.Data...)
	}

	for _, e := range epochs {
		for _, w := range e {
			if w.Data == nil {
				add(kindZero, w)
			} else {
				add(kindWrite, w)
			}
		}
		add(kindSeal, Write{})
	}

	return b
}

// Decode returns the epochs of a file. Their data refers to b.
func Decode(b []byte) ([]Epoch, error) {
	if len(b) < len(magic) || string(b[:len(magic)]) != magic {
		return nil, errors.New("the file is not a recording of writes")
	}

	var epochs []Epoch
	var open Epoch
	for b = b[len(magic):]; len(b) >= headerBytes; {
		kind, w := b[0], Write{Off: int64(binary.LittleEndian.Uint64(b[1:])), Len: int64(binary.LittleEndian.Uint64(b[9:]))}
		b = b[headerBytes:]
		inside := w.Off >= 0 && w.Len > 0 && w.Len <= VolumeBytes-w.Off
		switch {
		case kind == kindSeal && w.Off == 0 && w.Len == 0:
			epochs, open = append(epochs, open), nil
		case kind == kindZero && inside:
			open = append(open, w)
		case kind == kindWrite && inside && w.Len <= int64(len(b)):
			w.Data, b = b[:w.Len], b[w.Len:]
			open = append(open, w)
		default:
			return nil, fmt.Errorf("epoch %d has an invalid or truncated record of kind %d for %d+%d", len(epochs), kind, w.Off, w.Len)
		}
	}

	if len(b) > 0 || open != nil {
		return nil, fmt.Errorf("the recording ends inside epoch %d", len(epochs))
	}
	return epochs, nil
}
