package leaf

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io"
)

// SparseFile is a file whose holes can be skipped.
type SparseFile interface {
	io.ReaderAt
	// NextData returns the first offset at or after off that may hold non-zero data, or io.EOF if
	// there is none.
	NextData(off int64) (int64, error)
}

// Inspect returns the format version of the table in f, and the mark in its header. The caller can
// trust that mark only if it knows that the file was synced afterwards. Version 1 has no mark.
func Inspect(f io.ReaderAt) (version int, mark Mark, err error) {
	h, err := readHeader(f)
	return int(h.version), h.mark, err
}

// Upgrade copies a table of format version 1 to the empty file to, and syncs it.
func Upgrade(to TableFile, from SparseFile) (*Table, error) {
	h, err := readHeader(from)
	if err != nil {
		return nil, err
	}

	t, err := CreateTable(to, h.absent)
	if err != nil {
		return nil, err
	}

	err = scanVersion1(from, func(first int64, stored []uint64) error {
		return t.storeRun(first, first+int64(len(stored)), func(block int64) uint64 { return stored[block-first] })
	})
	if err != nil {
		return nil, err
	}
	return t, t.Sync()
}

// scanVersion1 calls fn with the stored values of runs of blocks, in order. A run lies in one page
// of the current format, and begins and ends with a value that is not 0. In version 1, the entries
// follow the header without gaps or checksums.
func scanVersion1(f SparseFile, fn func(first int64, stored []uint64) error) error {
	var buf [PageEntries * EntryBytes]byte
	var values [PageEntries]uint64
	for index := int64(0); ; index += PageEntries {
		off, err := f.NextData(TableHeaderBytes + index*EntryBytes)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}

		index = max(index, (off-TableHeaderBytes)/EntryBytes/PageEntries*PageEntries)
		n, err := f.ReadAt(buf[:], TableHeaderBytes+index*EntryBytes)
		if err != nil && !errors.Is(err, io.EOF) {
			return fmt.Errorf("leaf table at block %d: %w", index, err)
		}
		if n == 0 {
			return nil
		}

		from, to := 0, 0
		for i := range n / EntryBytes {
			if values[i] = binary.LittleEndian.Uint64(buf[i*EntryBytes:]); values[i] == 0 {
				continue
			}
			if to == 0 {
				from = i
			}
			to = i + 1
		}

		if to == 0 {
			continue
		}
		if err := fn(index+int64(from), values[from:to]); err != nil {
			return err
		}
	}
}
