package pack

// A short pack is a wire pack with a single small frame. Its header has two bytes: a marker that no
// other pack begins with, and the frame type. It has no checksum other than the pack's ID, which
// Open verifies.
const (
	ShortHeadBytes = 2
	shortMark      = 0xb5
)

// AppendShort appends the header of a short pack to b. Everything appended afterwards is the
// payload of its frame. The caller defines the meaning of typ.
func AppendShort(b []byte, typ uint8) []byte { return append(b, shortMark, typ) }

// IsShort reports whether b begins like a short pack.
func IsShort(b []byte) bool { return len(b) >= ShortHeadBytes && b[0] == shortMark }
