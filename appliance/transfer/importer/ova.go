package importer

import (
	"archive/tar"
	"io"
	"os"
	"path"
	"strings"
)

// descriptorPositionMax is the number of files in which Descriptor looks. The OVF standard requires
// the descriptor to be the first.
const descriptorPositionMax = 16

// Descriptor returns up to limit bytes of the OVF descriptor in an OVA. It returns nil if the file
// is not a tar archive with one.
func Descriptor(file string, limit int64) ([]byte, error) {
	if info, err := os.Stat(file); err != nil || !info.Mode().IsRegular() {
		return nil, nil
	}

	f, err := os.Open(file)
	if err != nil {
		return nil, err
	}
	defer f.Close()

	t := tar.NewReader(f)
	for range descriptorPositionMax {
		h, err := t.Next()
		if err != nil {
			break
		}
		if name := path.Base(h.Name); strings.EqualFold(path.Ext(name), ".ovf") && !strings.HasPrefix(name, ".") {
			return io.ReadAll(io.LimitReader(t, limit))
		}
	}

	return nil, nil
}
