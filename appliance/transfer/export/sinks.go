package export

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"golang.org/x/sys/unix"
)

// File is a Sink that writes a sparse raw image. The file gets its final name only when it is
// complete.
type File struct {
	name  string
	f     *os.File
	dirty int // bytes that were written since the last start of the writeback
}

// NewFile starts a raw image called name. It fails if that file exists.
func NewFile(name string) (*File, error) {
	if _, err := os.Lstat(name); err == nil {
		return nil, fmt.Errorf("%s: %w", name, os.ErrExist)
	}
	f, err := os.CreateTemp(filepath.Dir(name), "."+filepath.Base(name)+".export-*")
	if err != nil {
		return nil, err
	}
	return &File{name: name, f: f}, nil
}

// writebackBytes is how much of a File the disk is given at a time.
const writebackBytes = 4 << 20

// WriteAt implements Sink. It starts the writeback, so that the disk works while the rest is fetched.
func (s *File) WriteAt(p []byte, off int64) (int, error) {
	n, err := s.f.WriteAt(p, off)

	s.dirty += n
	if s.dirty >= writebackBytes {
		s.dirty = 0
		_ = unix.SyncFileRange(int(s.f.Fd()), 0, 0, unix.SYNC_FILE_RANGE_WRITE) // Finish reports any error
	}
	return n, err
}

// Finish implements Sink.
func (s *File) Finish(size int64) error {
	if err := s.sync(size); err != nil {
		return err
	}
	return publish(s.f.Name(), s.name)
}

// publish durably gives a complete file its final name, or returns os.ErrExist if that name has
// been taken. It falls back to a hard link where RENAME_NOREPLACE is unsupported, as on some
// network file systems.
func publish(temp, name string) error {
	err := unix.Renameat2(unix.AT_FDCWD, temp, unix.AT_FDCWD, name, unix.RENAME_NOREPLACE)
	if errors.Is(err, unix.EINVAL) || errors.Is(err, unix.ENOSYS) {
		err = os.Link(temp, name)
	}
	if err != nil {
		return fmt.Errorf("%s: %w", name, err)
	}
	return durable.SyncOSDir(filepath.Dir(name))
}

func (s *File) sync(size int64) error {
	if err := s.f.Truncate(size); err != nil {
		return err
	}
	return s.f.Sync()
}

// Close closes the file and removes it if it is unfinished.
func (s *File) Close() error { return errors.Join(s.f.Close(), discard(s.f.Name())) }

// discard removes a temporary file, unless publish has already renamed it.
func discard(temp string) error {
	if err := os.Remove(temp); !errors.Is(err, os.ErrNotExist) {
		return err
	}
	return nil
}

// QCOW2 is a Sink that writes a raw image and then converts it to qcow2 with qemu-img.
type QCOW2 struct {
	*File
	ctx  context.Context
	tool string
}

// ErrNoTool means that qemu-img is not installed.
var ErrNoTool = errors.New("qemu-img is not installed (Debian: qemu-utils)")

// NewQCOW2 starts a qcow2 image called name. The intermediate raw image needs space in the same
// directory.
func NewQCOW2(ctx context.Context, name string) (*QCOW2, error) {
	tool, err := exec.LookPath("qemu-img")
	if err != nil {
		return nil, ErrNoTool
	}
	f, err := NewFile(name)
	if err != nil {
		return nil, err
	}
	return &QCOW2{File: f, ctx: ctx, tool: tool}, nil
}

// Finish implements Sink.
func (s *QCOW2) Finish(size int64) (err error) {
	if err := s.f.Truncate(size); err != nil {
		return err
	}

	temp := s.f.Name() + ".qcow2"

	// Create the file first, because qemu-img would make it world-readable.
	made, err := os.OpenFile(temp, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, discard(temp)) }()

	if err := made.Close(); err != nil {
		return err
	}

	out, err := exec.CommandContext(s.ctx, s.tool, "convert", "-f", "raw", "-O", "qcow2", s.f.Name(), temp).CombinedOutput()
	if err != nil {
		return fmt.Errorf("qemu-img: %w: %s", err, strings.TrimSpace(string(out)))
	}

	f, err := os.Open(temp)
	if err != nil {
		return err
	}
	if err := errors.Join(f.Sync(), f.Close()); err != nil {
		return err
	}
	return publish(temp, s.name)
}

// Pipe is a Sink that writes the whole volume sequentially, including its zeroes.
type Pipe struct {
	w  io.Writer
	at int64
}

// NewPipe returns a sink that writes to w. The content is verified only at the end, so the consumer
// must check the command's exit code.
func NewPipe(w io.Writer) *Pipe { return &Pipe{w: w} }

var zeroes [1 << 20]byte

// WriteAt implements Sink.
func (s *Pipe) WriteAt(p []byte, off int64) (int, error) {
	if err := s.pad(off); err != nil {
		return 0, err
	}
	n, err := s.w.Write(p)
	s.at += int64(n)
	return n, err
}

func (s *Pipe) pad(to int64) error {
	for s.at < to {
		n, err := s.w.Write(zeroes[:min(to-s.at, int64(len(zeroes)))])
		s.at += int64(n)
		if err != nil {
			return err
		}
	}
	return nil
}

// Finish implements Sink.
func (s *Pipe) Finish(size int64) error { return s.pad(size) }

// Close implements io.Closer.
func (s *Pipe) Close() error { return nil }
