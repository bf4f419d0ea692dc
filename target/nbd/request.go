package nbd

import (
	"encoding/binary"
	"fmt"
)

// request is one decoded request; proto.md, "Request message", and ext-header for the extended
// form.
type request struct {
	cookie uint64
	off    uint64
	n      uint64 // length in bytes of the payload if there is one, otherwise of the range
	cmd    command
	flags  uint16

	// refused and payload are filled in by the lane while it parses the request. At most one of
	// them is set.
	refused *refusal
	payload []byte // a copy of the payload of a BLOCK_STATUS request, if it has one
}

// decodeRequest decodes the request header at the start of b, which must hold the whole header.
func decodeRequest(b []byte, ext bool) (request, error) {
	want := magicRequest
	if ext {
		want = magicExtendedRequest
	}
	if got := binary.BigEndian.Uint32(b); got != want {
		return request{}, fmt.Errorf("request has magic %#08x, want %#08x", got, want)
	}

	r := request{
		flags:  binary.BigEndian.Uint16(b[4:]),
		cmd:    command(binary.BigEndian.Uint16(b[6:])),
		cookie: binary.BigEndian.Uint64(b[8:]),
		off:    binary.BigEndian.Uint64(b[16:]),
	}

	if ext {
		r.n = binary.BigEndian.Uint64(b[24:])
	} else {
		r.n = uint64(binary.BigEndian.Uint32(b[24:]))
	}

	return r, nil
}

// hasPayload reports whether r.n bytes of payload follow the header. That is always true for WRITE,
// and with extended headers for any command that has the payload flag. ext-header requires the flag
// on WRITE too, but QEMU's client does not set it.
func (r *request) hasPayload(ext bool) bool {
	return r.cmd == cmdWrite || ext && r.flags&cmdFlagPayloadLen != 0
}

// fua reports whether the command must be on stable storage before it is answered.
func (r *request) fua() bool { return r.flags&cmdFlagFUA != 0 }

// allowedFlags are the flags valid with each command. FUA is valid with all; proto.md, "Command
// flags".
var allowedFlags = [...]uint16{
	cmdRead:        cmdFlagFUA | cmdFlagDF,
	cmdWrite:       cmdFlagFUA,
	cmdDisc:        cmdFlagFUA,
	cmdFlush:       cmdFlagFUA,
	cmdTrim:        cmdFlagFUA,
	cmdCache:       cmdFlagFUA,
	cmdWriteZeroes: cmdFlagFUA | cmdFlagNoHole | cmdFlagFastZero,
	cmdBlockStatus: cmdFlagFUA | cmdFlagReqOne,
}

// check returns the reason why r cannot be served under t, or nil. It has no side effects. The
// range of a BLOCK_STATUS with a payload is checked later, when the payload is known.
func (t *negotiated) check(r *request) *refusal {
	if int(r.cmd) >= len(allowedFlags) {
		return refuse(eINVAL, "command %d is not known", r.cmd)
	}
	if why := t.checkFlags(r); why != nil {
		return why
	}

	switch r.cmd {
	case cmdFlush:
		return nil // offset and length are reserved, but some clients copy them from a SCSI command
	case cmdWrite, cmdTrim, cmdWriteZeroes:
		if t.readOnly {
			return refuse(ePERM, "the export is read-only")
		}
	case cmdBlockStatus:
		if len(t.contexts) == 0 {
			return refuse(eINVAL, "no metadata context was selected")
		}
		if r.flags&cmdFlagPayloadLen != 0 {
			return nil
		}
	}

	return t.checkRange(r)
}

func (t *negotiated) checkFlags(r *request) *refusal {
	allowed := allowedFlags[r.cmd]
	if t.style == extended && (r.cmd == cmdWrite || r.cmd == cmdBlockStatus) {
		allowed |= cmdFlagPayloadLen
	}
	if t.style == simple {
		allowed &^= cmdFlagDF
	}
	if bad := r.flags &^ allowed; bad != 0 {
		return refuse(eINVAL, "command %d does not take flags %#x", r.cmd, bad)
	}
	return nil
}

func (r *request) within(size uint64) bool { return r.off <= size && r.n <= size-r.off }

// checkRange validates r against the size of the export and the constraints that the client has
// accepted; proto.md, "Size constraints".
func (t *negotiated) checkRange(r *request) *refusal {
	size := t.size
	if !r.within(size) { // Linux keeps its connections when its device is grown
		size = uint64(t.dev.Size())
	}
	if !r.within(size) {
		return refuse(outOfRange(r.cmd), "%d+%d lies beyond the end of the export, %d bytes", r.off, r.n, size)
	}
	if t.aligned && (r.off|r.n)%uint64(t.block) != 0 {
		return refuse(eINVAL, "%d+%d is not aligned to the minimum block size, %d bytes", r.off, r.n, t.block)
	}

	if r.cmd == cmdRead && r.n > MaxPayload {
		code := eOVERFLOW
		if t.style == simple {
			code = eINVAL
		}
		return refuse(code, "read of %d bytes, at most %d can be read at once", r.n, MaxPayload)
	}

	if r.cmd == cmdBlockStatus && r.n == 0 {
		return refuse(eINVAL, "block status of no bytes")
	}
	return nil
}
