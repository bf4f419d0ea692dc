package importer

import (
	"archive/tar"
	"bufio"
	"compress/bzip2"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/intercept/diskimage"
	"github.com/weirstor/weir/target/shell"
)

// layersMax limits the nesting of archives and compression. A compressed disk in a compressed OVA
// has three layers.
const layersMax = 4

// stream is the unpacked content of nested archives.
type stream struct {
	io.Reader
	name   string   // the file name of the content
	window int64    // largest window in bytes that the next decompressor may use
	ends   []func() // cleanup functions of the layers, outermost first
}

func (s *stream) Close() error {
	for _, end := range slices.Backward(s.ends) {
		end()
	}
	return nil
}

// unpack returns the content of a file with all layers of archives and compression removed.
// c.member names a file in the outermost archive that has files. Reading fails with errWindow if
// the outermost zstd or xz layer needs more than window bytes, or an inner one more than
// smallWindow.
func unpack(ctx context.Context, at section, found *diskimage.Format, c choice, window int64) (*stream, error) {
	f, err := at.open()
	if err != nil {
		return nil, err
	}

	s := &stream{
		Reader: f,
		name:   at.path,
		window: window,
		ends:   []func(){func() { _ = f.Close() }},
	} // the file is read-only

	if found.Name == diskimage.Zip {
		s.Reader, s.name, err = inZip(f, c)
		c.member = ""
	}

	for n, more := 0, true; err == nil && more && n < layersMax; n++ {
		more, err = s.unwrapLayer(ctx, &c)
	}

	if err == nil && c.member != "" {
		err = c.err()
	}
	if err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// unwrapLayer removes one layer of archive or compression from the stream, and reports whether
// there was one.
func (s *stream) unwrapLayer(ctx context.Context, c *choice) (bool, error) {
	outerTar, _ := s.Reader.(*tarDisk)
	in := bufio.NewReaderSize(s.Reader, 1<<20)
	s.Reader = in

	first, err := in.Peek(diskimage.Sector)
	if err == io.EOF {
		err = nil
	} else if err != nil {
		return false, err
	}

	if outerTar != nil { // Peek has advanced it to the disk.
		s.name = outerTar.found[0]
	}

	head := make([]byte, diskimage.Sector)
	copy(head, first)
	found := diskimage.Of(head, make([]byte, diskimage.Sector))
	if found == nil {
		return false, nil
	}

	switch found.Name {
	case diskimage.Tar:
		s.Reader = &tarDisk{choice: *c, from: in, t: tar.NewReader(in)}
		c.member = ""
	case diskimage.Gzip:
		var z *gzip.Reader
		z, err = gzip.NewReader(in)
		s.Reader = &paddedGzip{z: z, in: in}
	case diskimage.Bzip2:
		s.Reader = &padded{decoder: bzip2.NewReader(in), in: in}
	case diskimage.Zstd:
		err = s.decompressZstd()
	case diskimage.XZ:
		err = s.decompressXZ(ctx)
	default:
		return false, nil
	}

	s.name = decompressedName(s.name)
	return true, err
}

// takeWindow returns the largest window for a new decompressor.
func (s *stream) takeWindow() int64 {
	window := s.window
	s.window = smallWindow
	return window
}

func (s *stream) decompressZstd() error {
	window := s.takeWindow()
	if window > smallWindow {
		runtime.GC() // The window of an earlier pass must be freed first, or both would occupy memory.
	}
	z, err := zstd.NewReader(s.Reader, zstd.WithDecoderMaxWindow(uint64(window)), zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	s.Reader, s.ends = &padded{decoder: z, in: s.Reader}, append(s.ends, z.Close)
	return nil
}

// xzOverhead is the memory in bytes that xz needs in addition to its dictionary, rounded up.
const xzOverhead = 1 << 20

// decompressXZ decompresses the stream with the external xz program, which Debian includes.
func (s *stream) decompressXZ(ctx context.Context) error {
	tool, err := exec.LookPath("xz")
	if err != nil {
		return fmt.Errorf("%w: xz archives are read with xz; %s", ErrTool, shell.Step("install it with", "apt install xz-utils"))
	}

	ctx, kill := context.WithCancel(ctx)
	s.ends = append(s.ends, kill)
	x := &xzProcess{cmd: exec.CommandContext(ctx, tool, "--decompress", "--stdout", fmt.Sprint("--memlimit-decompress=", s.takeWindow()+xzOverhead))}
	x.cmd.Stdin, x.cmd.Stderr, x.cmd.Env = s.Reader, &x.stderr, append(os.Environ(), "LC_ALL=C")

	if x.stdout, err = x.cmd.StdoutPipe(); err == nil {
		err = x.cmd.Start()
	}
	if err != nil {
		return err
	}

	s.Reader, s.ends = x, append(s.ends, func() { kill(); x.wait() })
	return nil
}

// xzProcess reads the output of xz. It returns io.EOF only if the process exited successfully.
type xzProcess struct {
	cmd    *exec.Cmd
	stdout io.Reader
	stderr strings.Builder

	once   sync.Once
	result error // of the process
}

func (x *xzProcess) Read(p []byte) (int, error) {
	n, err := x.stdout.Read(p)
	if err != nil { // after the first call of wait, the pipe is closed
		x.wait()
		err = x.result
	}
	return n, err
}

// wait waits for the process to exit, and sets x.result.
func (x *xzProcess) wait() {
	x.once.Do(func() {
		err := x.cmd.Wait()
		switch message := strings.TrimSpace(x.stderr.String()); {
		case err == nil:
			x.result = io.EOF
		case strings.Contains(message, "Memory usage limit reached"):
			x.result = fmt.Errorf("%w; unpack it first with xz -d", errWindow)
		case message != "":
			x.result = fmt.Errorf("it cannot be unpacked: %s", message)
		default:
			x.result = fmt.Errorf("it cannot be unpacked: %w", err)
		}
	})
}
