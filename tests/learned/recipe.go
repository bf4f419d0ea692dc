package main

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
)

// run is a sequence of bytes of one kind in the stream of a short pack.
type run struct {
	kind uint8
	data string
}

const (
	newStream = 0xff // marks the start of a stream in the table
	frameWord = "frame"
)

// parse converts a recipe to a table. A line that starts with "frame" begins a stream. Any other
// line has a kind and a quoted string. Empty lines and lines that start with # are ignored.
func parse(text string) (table []byte, err error) {
	for i, line := range strings.Split(text, "\n") {
		word, rest, _ := strings.Cut(line, " ")
		switch {
		case word == "" || word[0] == '#':
		case word == frameWord:
			table = append(table, newStream)
		default:
			r, err := parseRun(word, rest)
			if err != nil {
				return nil, fmt.Errorf("line %d: %w", i+1, err)
			}
			table = append(append(table, r.kind, byte(len(r.data)), byte(len(r.data)>>8)), r.data...)
		}
	}

	return table, nil
}

func parseRun(kind, quoted string) (r run, err error) {
	k, err := strconv.ParseUint(kind, 10, 4)
	if err != nil {
		return r, fmt.Errorf("kind of a run: %w", err)
	}

	r.kind = uint8(k)
	if r.data, err = strconv.Unquote(quoted); err != nil {
		return r, fmt.Errorf("%s: %w", quoted, err)
	}
	if len(r.data) > 1<<16-1 {
		return r, errors.New("a run of more than 65535 bytes")
	}
	return r, nil
}

// frameText is the inverse of parse for one frame.
func frameText(name string, runs []run) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", frameWord, name)
	for _, r := range runs {
		fmt.Fprintf(&b, "%d %s\n", r.kind, quote(r.data))
	}
	return b.String()
}

// quote returns s as a Go string literal that uses only printable ASCII.
func quote(s string) string {
	var b strings.Builder
	b.WriteByte('"')
	for _, c := range []byte(s) {
		if c < ' ' || c > '~' || c == '"' || c == '\\' {
			fmt.Fprintf(&b, `\x%02x`, c)
		} else {
			b.WriteByte(c)
		}
	}
	b.WriteByte('"')
	return b.String()
}
