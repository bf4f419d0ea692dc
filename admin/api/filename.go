package api

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"unicode/utf8"
)

// pathEscape matches the escapes of a backslash, of a control character and of a byte outside
// ASCII. Other sequences, such as the \x2d in the names of systemd's units, are not escapes.
var pathEscape = regexp.MustCompile(`\\x([0189a-f][0-9a-f]|5c|7f)`)

// EscapePath makes a path of a guest's file system, which can hold any bytes, fit for JSON. Each
// byte that is not part of a UTF-8 character becomes \xNN, and so does a backslash that would be
// taken for the start of such an escape. Different paths stay different.
func EscapePath(path string) string {
	path = pathEscape.ReplaceAllString(path, `\x5cx$1`)
	var b strings.Builder
	for path != "" {
		r, n := utf8.DecodeRuneInString(path)
		if r == utf8.RuneError && n == 1 {
			fmt.Fprintf(&b, `\x%02x`, path[0])
		} else {
			b.WriteString(path[:n])
		}
		path = path[n:]
	}

	return b.String()
}

// UnescapePath is the inverse of EscapePath. It also decodes control characters, as tables print
// them.
func UnescapePath(path string) string {
	return pathEscape.ReplaceAllStringFunc(path, func(escape string) string {
		n, _ := strconv.ParseUint(escape[2:], 16, 8) // the pattern ensures two digits
		return string([]byte{byte(n)})
	})
}
