package restoregroup

import (
	"encoding/binary"
	"io"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/ranges"
)

// overlay is a qcow2 image that holds some ranges of a volume, as specified in QEMU's
// docs/interop/qcow2.rst. Weir writes it itself, because a gateway need not have QEMU, and because
// a pair mirrors only the gateway's own writes.
type overlay struct {
	size    int64  // of the volume
	backing string // the name of the raw file with the other content; empty: zeroes
	ranges  ranges.Set
	read    func(p []byte, off int64) error
}

const (
	qcow2HeaderBytes = 104
	qcow2BackingAt   = 128 // after the header and its extensions
	qcow2L1BytesMax  = 32 << 20
	qcow2Copied      = 1 << 63 // the cluster's reference count is 1
)

func divideUp(n, unit int64) int64 { return (n + unit - 1) / unit }

// clusterBits chooses the smallest clusters with which QEMU accepts the L1 table.
func (o overlay) clusterBits() int {
	bits := 12
	for 8*divideUp(o.size, 1<<(2*bits-3)) > qcow2L1BytesMax {
		bits++
	}
	return bits
}

// writeTo writes the header, the L1 table, each L2 table followed by its data, and the reference
// counts.
func (o overlay) writeTo(f io.WriterAt) error {
	be := binary.BigEndian
	cluster := int64(1) << o.clusterBits()
	perTable := cluster / 8 * cluster
	l1Entries := divideUp(o.size, perTable)
	end := (1 + divideUp(8*l1Entries, cluster)) * cluster
	link := func(entry int64) error { // allocates a cluster
		_, err := f.WriteAt(be.AppendUint64(nil, uint64(end)|qcow2Copied), entry)
		end += cluster
		return err
	}

	var next, table, tableEnd int64
	buf := make([]byte, cluster)
	for _, r := range o.ranges {
		for next = max(next, r.Off/cluster*cluster); next < r.End(); next += cluster {
			if next >= tableEnd {
				table, tableEnd = end, (next/perTable+1)*perTable
				if err := link(cluster + next/perTable*8); err != nil {
					return err
				}
			}

			data := buf[:min(cluster, o.size-next)]
			err := o.read(data, next)
			if err == nil && !leaf.IsZero(data) {
				_, err = f.WriteAt(data, end)
			}
			if err != nil {
				return err
			}
			if err := link(table + next%perTable/cluster*8); err != nil {
				return err
			}
		}
	}

	tableClusters, err := writeRefcounts(f, end/cluster, cluster)
	if err != nil {
		return err
	}

	header := append(make([]byte, qcow2BackingAt), o.backing...)
	copy(header, "QFI\xfb\x00\x00\x00\x03")

	if o.backing != "" {
		be.PutUint64(header[8:], qcow2BackingAt)
		be.PutUint32(header[16:], uint32(len(o.backing)))
		copy(header[qcow2HeaderBytes:], "\xe2\x79\x2a\xca\x00\x00\x00\x03raw") // the extension with the backing file's format
	}

	be.PutUint32(header[20:], uint32(o.clusterBits()))
	be.PutUint64(header[24:], uint64(o.size))
	be.PutUint32(header[36:], uint32(l1Entries))
	be.PutUint64(header[40:], uint64(cluster)) // offset of the L1 table
	be.PutUint64(header[48:], uint64(end))     // offset of the refcount table
	be.PutUint32(header[56:], uint32(tableClusters))
	be.PutUint32(header[96:], 4) // reference counts have 1<<4 bits
	be.PutUint32(header[100:], qcow2HeaderBytes)
	_, err = f.WriteAt(header, 0)
	return err
}

// writeRefcounts appends the refcount table and its blocks to an image of used clusters. They also
// count themselves.
func writeRefcounts(f io.WriterAt, used, cluster int64) (tableClusters int64, _ error) {
	perBlock := cluster / 2
	var blocks int64
	for blocks*perBlock < used+tableClusters+blocks {
		blocks++
		tableClusters = divideUp(8*blocks, cluster)
	}

	var table []byte
	for i := range blocks {
		counts := make([]byte, cluster)
		for k := range min(perBlock, used+tableClusters+blocks-i*perBlock) {
			counts[2*k+1] = 1
		}
		at := (used + tableClusters + i) * cluster
		if _, err := f.WriteAt(counts, at); err != nil {
			return 0, err
		}
		table = binary.BigEndian.AppendUint64(table, uint64(at))
	}

	_, err := f.WriteAt(table, used*cluster)
	return tableClusters, err
}
