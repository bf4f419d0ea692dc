package attach

import (
	"errors"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// attached describes a block device that this package has created.
type attached struct {
	Device
	index     int
	blockSize int
	content   string // see Describe; empty if the server has sent none
	backend   string // the kernel's backend identifier, which every later change must repeat
}

// backend returns the backend identifier for a new device. Linux 5.14 and later keep it as long as
// the device is attached, so that a later process can recognize the device.
func (o *Options) backend(content string, connections int) string {
	fields := url.Values{
		"server":      {o.Address},
		"export":      {o.Export},
		"content":     {content},
		"connections": {strconv.Itoa(connections)},
	}
	return identityPrefix + fields.Encode()
}

// findAttached returns the device that an earlier process has attached to the same export at the
// same address, or nil. If index is not negative, only that device is considered.
func (o *Options) findAttached(index int) (*attached, error) {
	dirs, err := filepath.Glob("/sys/block/nbd*")
	if err != nil {
		return nil, err
	}

	for _, dir := range dirs {
		n, err := Index("/dev/" + filepath.Base(dir))
		if err != nil || (index >= 0 && n != index) {
			continue
		}
		backend, _ := readAttribute(n, "backend") // absent unless the device is attached
		fields := parseFields(backend)
		if fields.Get("server") == o.Address && fields.Get("export") == o.Export {
			return readAttached(n, backend)
		}
	}

	return nil, nil
}

// readAttached describes the device with the given backend identifier.
func readAttached(index int, backend string) (*attached, error) {
	const sectorBytes = 512 // the unit of the attribute size, whatever the device's block size
	fields := parseFields(backend)
	connections, connectionsErr := strconv.Atoi(fields.Get("connections"))
	sectors, sizeErr := readNumber(index, "size")
	blockSize, blockErr := readNumber(index, "queue/logical_block_size")
	readOnly, readOnlyErr := readNumber(index, "ro")
	if err := errors.Join(connectionsErr, sizeErr, blockErr, readOnlyErr); err != nil {
		return nil, fmt.Errorf("properties of %s: %w", path(index), err)
	}

	d := Device{Path: path(index), Size: sectors * sectorBytes, ReadOnly: readOnly != 0, Connections: connections}
	return &attached{
		Device:    d,
		index:     index,
		blockSize: int(blockSize),
		content:   fields.Get("content"),
		backend:   backend,
	}, nil
}

// isDetached reports whether the device has been detached. Its number may since have been given to
// another export.
func (d *attached) isDetached() bool {
	if _, err := readAttribute(d.index, "pid"); errors.Is(err, os.ErrNotExist) {
		return true
	}
	backend, err := readAttribute(d.index, "backend")
	return err == nil && backend != d.backend
}

func readAttribute(index int, name string) (string, error) {
	b, err := os.ReadFile(fmt.Sprintf("/sys/block/nbd%d/%s", index, name))
	return strings.TrimSpace(string(b)), err
}

func readNumber(index int, name string) (int64, error) {
	text, err := readAttribute(index, name)
	if err != nil {
		return 0, err
	}
	return strconv.ParseInt(text, 10, 64)
}
