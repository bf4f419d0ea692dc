package vm

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/dustin/go-humanize"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target/backoff"
)

const (
	clusterBits  = 16
	clusterBytes = 1 << clusterBits

	// marginMax is the least space that stays reserved beyond the end of a scratch file. It has to
	// last for as long as it takes to notice a shortage and to end the backup.
	marginMax = 256 << 20

	// scratchInterval is the time between two checks of the files' sizes.
	scratchInterval = 10 * time.Millisecond

	// ScratchLimitMin is the smallest useful Config.ScratchLimit.
	ScratchLimitMin = 64 << 20
)

// scratchSpace holds the scratch files of one round, and reserves space for them before QEMU needs
// it. QEMU appends to a qcow2 file, so blocks that are allocated beyond its end are the ones that
// it uses next.
type scratchSpace struct {
	dir    string
	limit  int64
	margin int64
	files  []*scratchFile

	shortage chan error // has a value once the backup must end
	stop     context.CancelFunc
	watching sync.WaitGroup
}

type scratchFile struct {
	*os.File
	reserved int64 // bytes from the start of the file
	largest  int64 // the size when the guest has overwritten the whole disk
}

// newScratchSpace creates an empty qcow2 file for each disk, and watches them until close. The
// files must be deleted with removeScratchFiles, also after an error.
func newScratchSpace(c Config, round string, disks []disk) (*scratchSpace, error) {
	s := &scratchSpace{dir: c.Scratch, limit: c.ScratchLimit, margin: marginMax, shortage: make(chan error, 1)}
	ctx, stop := context.WithCancel(context.Background())
	s.stop = stop

	if s.limit > 0 {
		s.margin = min(marginMax, s.limit/int64(4*len(disks)))
	}

	for i, d := range disks {
		f, err := os.OpenFile(c.scratchPath(round, "-"+strconv.Itoa(i)+".qcow2"), os.O_RDWR|os.O_CREATE|os.O_EXCL, 0o600)
		if err == nil {
			s.files = append(s.files, &scratchFile{File: f, largest: d.Size + d.Size/1024 + 16*clusterBytes})
			_, err = f.Write(emptyQcow2(d.Size))
		}

		if err == nil && c.QMP != "" {
			err = shareWithGroup(f, c.Scratch)
		}

		if err != nil {
			s.close()
			return nil, fmt.Errorf("creating a scratch file: %w", err)
		}
	}

	if err := s.reserve(); err != nil {
		s.close()
		return nil, err
	}

	s.watching.Go(func() { s.watch(ctx) })
	if c.Libvirt != "" {
		s.watching.Go(func() { s.writeBack(ctx) })
	}
	return s, nil
}

// watch keeps reserving space, even after a shortage, because the backup may take a while to end.
func (s *scratchSpace) watch(ctx context.Context) {
	for backoff.Sleep(ctx, scratchInterval) == nil {
		if err := s.reserve(); err != nil && len(s.shortage) == 0 {
			s.shortage <- err
		}
	}
}

// writeBack keeps little of the files unwritten in the page cache. Under libvirt, QEMU flushes a
// scratch file when it allocates a table in it and when it closes it, and the guest waits for that.
func (s *scratchSpace) writeBack(ctx context.Context) {
	for backoff.Sleep(ctx, scratchInterval) == nil {
		for _, f := range s.files {
			_ = unix.SyncFileRange(int(f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // QEMU's own flush reports any error
		}
	}
}

// shareWithGroup lets the group use a file if its directory has the setgid bit. That is how a QEMU
// of another user gets access without libvirt.
func shareWithGroup(f *os.File, dir string) error {
	st, err := os.Stat(dir)
	if err != nil || st.Mode()&os.ModeSetgid == 0 {
		return err
	}
	return f.Chmod(0o660)
}

func (s *scratchSpace) paths() (paths []string) {
	for _, f := range s.files {
		paths = append(paths, f.Name())
	}
	return paths
}

// reserve extends the reservation of each file that has less than the margin left. After an error,
// the backup must end.
func (s *scratchSpace) reserve() error {
	var total int64
	for _, f := range s.files {
		total += f.reserved
	}

	for _, f := range s.files {
		st, err := f.Stat()
		if err != nil {
			return err
		}
		if f.reserved >= min(st.Size()+s.margin, f.largest) {
			continue
		}

		more := min(st.Size()+2*s.margin, f.largest) - f.reserved
		if total += more; s.limit > 0 && total > s.limit {
			return fmt.Errorf("the guest has overwritten more data during the round than fits the scratch limit of %s; raise the limit with --scratch", humanize.IBytes(uint64(s.limit)))
		}
		if err := s.allocate(f, more); err != nil {
			return fmt.Errorf("cannot reserve scratch space in %s, so the round has ended without a recovery point; --scratch chooses another directory: %w", s.dir, err)
		}

		f.reserved += more
	}

	return nil
}

// allocate reserves n more bytes for f. It leaves the file system's reserve free, because the
// guest's own images may be there too.
func (s *scratchSpace) allocate(f *scratchFile, n int64) error {
	if err := reserve.Measure(s.dir).Check("the round", n); err != nil {
		return err
	}

	for {
		switch err := unix.Fallocate(int(f.Fd()), unix.FALLOC_FL_KEEP_SIZE, f.reserved, n); {
		case errors.Is(err, unix.EINTR):
		case errors.Is(err, unix.EOPNOTSUPP): // then the free space has to do
			return nil
		default:
			return err
		}
	}
}

func (s *scratchSpace) close() {
	s.stop()
	s.watching.Wait()
	for _, f := range s.files {
		f.Close()
	}
}

// scratchFiles returns the paths of this protection's scratch files and sockets.
func scratchFiles(c Config) (paths []string, err error) {
	entries, err := os.ReadDir(c.Scratch)
	if errors.Is(err, os.ErrNotExist) {
		return nil, nil
	}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), c.prefix()) {
			paths = append(paths, filepath.Join(c.Scratch, e.Name()))
		}
	}
	return paths, err
}

func removeScratchFiles(c Config) error {
	paths, err := scratchFiles(c)
	for _, path := range paths {
		err = errors.Join(err, removeFile(path))
	}
	return err
}

// removeFile is os.Remove for a file that may be missing.
func removeFile(path string) error {
	if err := os.Remove(path); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// emptyQcow2 returns an image of the given size without data, as specified in QEMU's
// docs/interop/qcow2.rst. Its clusters are the header, the refcount table, one refcount block, and
// the L1 table.
func emptyQcow2(size int64) []byte {
	const bytesPerL1Entry = clusterBytes / 8 * clusterBytes
	entries := (size + bytesPerL1Entry - 1) / bytesPerL1Entry
	clusters := 3 + (8*entries+clusterBytes-1)/clusterBytes
	b := make([]byte, clusters*clusterBytes)
	be := binary.BigEndian
	copy(b, "QFI\xfb")
	be.PutUint32(b[4:], 3) // version
	be.PutUint32(b[20:], clusterBits)
	be.PutUint64(b[24:], uint64(size))
	be.PutUint32(b[36:], uint32(entries))
	be.PutUint64(b[40:], 3*clusterBytes) // offset of the L1 table
	be.PutUint64(b[48:], clusterBytes)   // offset of the refcount table
	be.PutUint32(b[56:], 1)              // its clusters
	be.PutUint32(b[96:], 4)              // refcounts have 1<<4 bits
	be.PutUint32(b[100:], 104)           // header length
	be.PutUint64(b[clusterBytes:], 2*clusterBytes)

	for i := range clusters {
		be.PutUint16(b[2*clusterBytes+2*i:], 1)
	}

	return b
}
