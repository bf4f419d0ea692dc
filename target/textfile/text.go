package textfile

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"io"
	"os"
	"strings"
	"unicode/utf16"
)

// bytesMax limits a file, so that a wrong path, such as that of a disk, gives an error.
const bytesMax = 16 << 20

const byteOrderMark = "\ufeff"

// Read returns the content of a file as Decode does.
func Read(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	b, err := io.ReadAll(io.LimitReader(f, bytesMax+1))
	if err != nil {
		return nil, err
	}
	if len(b) > bytesMax {
		return nil, fmt.Errorf("%s is larger than %d MiB", path, bytesMax>>20)
	}
	return Decode(b), nil
}

// Decode returns text as UTF-8 with Unix line ends. It converts UTF-16 with a byte order mark,
// which Windows PowerShell writes. It removes the mark from the start of every line, because
// certificate chains are made by concatenating files.
func Decode(b []byte) []byte {
	text := string(b)
	if order := utf16Order(b); order != nil {
		units := make([]uint16, len(b)/2)
		for i := range units {
			units[i] = order.Uint16(b[2*i:])
		}
		text = string(utf16.Decode(units))
	}

	if !strings.Contains(text, "\n") {
		text = strings.ReplaceAll(text, "\r", "\n")
	}

	var out []byte
	for line := range strings.Lines(text) {
		content, ended := strings.CutSuffix(line, "\n")
		out = append(out, strings.TrimRight(strings.TrimLeft(content, byteOrderMark), "\r")...)
		if ended {
			out = append(out, '\n')
		}
	}

	return out
}

// utf16Order returns the byte order that the mark at the start of b states, or nil if there is no
// such mark.
func utf16Order(b []byte) binary.ByteOrder {
	switch {
	case bytes.HasPrefix(b, []byte{0xff, 0xfe}):
		return binary.LittleEndian
	case bytes.HasPrefix(b, []byte{0xfe, 0xff}):
		return binary.BigEndian
	}
	return nil
}
