package pack

import (
	"encoding/binary"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/crc32c"
)

// Tag marks the wire pack b with five bytes of a hash of v, which must be a volume of the pack's
// group. A node deletes a pack once no commit needs it, so a pack that two groups shared could vanish
// before the second group commits. With the tag, equal content makes different packs.
//
// The tag takes the spare bytes of the header and of the first frame, which readers ignore. b must
// have at least one frame, and must not be a short pack.
func Tag(b []byte, v ident.VolumeID) {
	tag := BulkVolumeOf(v)
	copy(b[10:12], tag[:2])
	binary.LittleEndian.PutUint32(b[12:], crc32c.Sum(b[:12]))

	head, rest := b[HeaderBytes:][:FrameHeadBytes], b[HeaderBytes+FrameHeadBytes:]
	copy(head[5:8], tag[2:5])
	binary.LittleEndian.PutUint32(head, frameSum(head, rest[:binary.LittleEndian.Uint32(head[8:])]))
}
