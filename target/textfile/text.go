package textfile

import (
	"fmt"
	"io"
	"os"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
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
	b, _, _ = transform.Bytes(unicode.BOMOverride(transform.Nop), b) // it replaces invalid UTF-16, and does not fail
	return []byte(strings.ReplaceAll(lineEnds.Replace(string(b)), "\n"+byteOrderMark, "\n"))
}

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")
