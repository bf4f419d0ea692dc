package firstboot

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/appliance/image/slots"
	"github.com/weirstor/weir/target/errkind"
)

// UpdateFile opens the attached disk that contains an update file. It chooses the newest one signed
// with one of keys or, if there is none, the only untrusted one. So a protected machine cannot
// block an update by writing an update file to its own disk, even an old one with a valid
// signature.
func (m *Machine) UpdateFile(keys []slots.PublicKey) (*os.File, error) {
	names, err := os.ReadDir(filepath.Join(m.Sys, "block"))
	if err != nil {
		return nil, err
	}

	var signed, version string
	var others []string
	for _, n := range names {
		if !isDisk(n.Name()) {
			continue
		}

		dev := filepath.Join(m.Dev, n.Name())
		update, err := peek(dev)
		switch {
		case err != nil: // other content, or an empty CD drive
		case update.Verify(keys) != nil:
			others = append(others, dev)
		case signed == "" || slots.Older(version, update.Version):
			signed, version = dev, update.Version
		}
	}

	switch {
	case signed != "":
		return os.Open(signed)
	case len(others) == 0:
		return nil, errkind.NotFound.Errorf("no attached disk is an update file: attach weir.update as it is, as a raw disk")
	case len(others) > 1:
		return nil, fmt.Errorf("%s are all update files without a trusted signature: attach only one", strings.Join(others, ", "))
	}

	return os.Open(others[0])
}

func peek(dev string) (slots.Manifest, error) {
	f, err := os.Open(dev)
	if err != nil {
		return slots.Manifest{}, err
	}
	defer func() { _ = f.Close() }() // the file is read-only
	return slots.Peek(f)
}
