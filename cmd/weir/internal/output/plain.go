package output

import (
	"fmt"
	"strings"
	"unicode"
)

// Escape makes text fit for a terminal: what would steer it (control characters) or turn the order of what is read (the
// formatting characters of bidirectional text), as a name that a host gave to a file may have, is shown as an escape. The
// characters of keep stay.
func Escape(s, keep string) string {
	if !strings.ContainsFunc(s, func(r rune) bool { return steers(r) }) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		switch {
		case !steers(r) || strings.ContainsRune(keep, r):
			b.WriteRune(r)
		case r < 0x100:
			fmt.Fprintf(&b, `\x%02x`, r)
		default:
			fmt.Fprintf(&b, `\u%04x`, r)
		}
	}
	return b.String()
}

func steers(r rune) bool { return unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r) }
