package shell

import (
	"fmt"
	"strings"
	"unicode"
	"unicode/utf8"
)

const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@+%"

// Word returns s as one word of a command, quoted only if necessary.
func Word(s string) string {
	if s == "" || s[0] == '=' || strings.Trim(s, plain) != "" { // zsh expands a leading equals sign
		return escape(s)
	}
	return s
}

// Join returns the command that consists of the given words.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, w := range words {
		quoted[i] = Word(w)
	}
	return strings.Join(quoted, " ")
}

// Quote returns s in single quotes, which every POSIX shell reads exactly. It is for scripts that
// go to a shell directly.
func Quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// escape is like Quote. Unprintable characters and bytes that are not UTF-8 would not survive a
// terminal, a mail or JSON, so they are written in the $'\ooo' notation of POSIX.1-2024. An older
// shell still reads the result as one word.
func escape(s string) string {
	var b strings.Builder
	b.WriteByte('\'')

	for s != "" {
		r, size := utf8.DecodeRuneInString(s)
		switch {
		case r == '\'':
			b.WriteString(`'\''`)
		case r == utf8.RuneError || !unicode.IsPrint(r):
			b.WriteString(`'$'`)
			for _, c := range []byte(s[:size]) {
				fmt.Fprintf(&b, `\%03o`, c)
			}
			b.WriteString(`''`)
		default:
			b.WriteString(s[:size])
		}

		s = s[size:]
	}

	b.WriteByte('\'')
	return b.String()
}
