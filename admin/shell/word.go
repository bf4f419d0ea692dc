package shell

import "strings"

const plain = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_./:=,@+%"

// Quote returns s in single quotes.
func Quote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

// Word returns s, quoted only where it has to be.
func Word(s string) string {
	if s == "" || strings.Trim(s, plain) != "" {
		return Quote(s)
	}
	return s
}
