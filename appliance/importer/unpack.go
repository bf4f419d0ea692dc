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
	"os/exec"
	"slices"

	"github.com/klauspost/compress/zstd"

	"github.com/weirstor/weir/intercept/diskimage"
)

// layersMax limits the nesting of archives and compression. A compressed disk in a compressed OVA has three layers.
const layersMax = 4

// stream is the unpacked content of nested archives.
type stream struct {
	io.Reader
	ends []func() // cleanup functions of the layers, outermost first
}

func (s *stream) Close() error {
	for _, end := range slices.Backward(s.ends) {
		end()
	}
	return nil
}

// unpack returns the content of a file with all layers of archives and compression removed. c.member names a file in the outermost archive
// that has files.
func unpack(ctx context.Context, at section, found *diskimage.Format, c choice) (io.ReadCloser, error) {
	f, err := at.open()
	if err != nil {
		return nil, err
	}
	s := &stream{Reader: f, ends: []func(){func() { _ = f.Close() }}} // the file is read-only
	if found.Name == diskimage.Zip {
		s.Reader, err = inZip(f, c)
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

// unwrapLayer removes one layer of archive or compression from the stream, and reports whether there was one.
func (s *stream) unwrapLayer(ctx context.Context, c *choice) (bool, error) {
	in := bufio.NewReaderSize(s.Reader, 1<<20)
	s.Reader = in
	first, err := in.Peek(diskimage.Sector)
	if err != nil && err != io.EOF {
		return false, err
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
		z, err := gzip.NewReader(in)
		s.Reader = &paddedGzip{z: z, in: in}
		return true, err
	case diskimage.Bzip2:
		s.Reader = &padded{decoder: bzip2.NewReader(in), in: in}
	case diskimage.Zstd:
		z, err := zstd.NewReader(in, zstd.WithDecoderMaxWindow(512<<20), zstd.WithDecoderConcurrency(1))
		if err != nil {
			return false, err
		}
		s.Reader, s.ends = &padded{decoder: z, in: in}, append(s.ends, z.Close)
	case diskimage.XZ:
		return true, s.peelXZ(ctx)
	default:
		return false, nil
	}
	return true, nil
}

// peelXZ decompresses the stream with the external xz program, which Debian includes.
func (s *stream) peelXZ(ctx context.Context) error {
	tool, err := exec.LookPath("xz")
	if err != nil {
		return fmt.Errorf("%w: xz archives are read with xz: apt install xz-utils", ErrTool)
	}
	ctx, kill := context.WithCancel(ctx)
	s.ends = append(s.ends, kill)
	c := exec.CommandContext(ctx, tool, "--decompress", "--stdout")
	c.Stdin = s.Reader
	out, err := c.StdoutPipe()
	if err == nil {
		err = c.Start()
	}
	if err != nil {
		return err
	}
	r := &program{Reader: out, wait: c.Wait}
	s.Reader, s.ends = r, append(s.ends, func() { kill(); r.end() })
	return nil
}

// program reads the output of a child process. It returns io.EOF only if the process exited successfully.
type program struct {
	io.Reader
	wait  func() error
	ended bool
	err   error
}

func (p *program) Read(b []byte) (int, error) {
	if p.ended {
		return 0, p.result()
	}
	n, err := p.Reader.Read(b)
	if errors.Is(err, io.EOF) {
		p.end()
		err = p.result()
	}
	return n, err
}

func (p *program) result() error {
	if p.err != nil {
		return fmt.Errorf("it can not be unpacked: %w", p.err)
	}
	return io.EOF
}

func (p *program) end() {
	if !p.ended {
		p.ended, p.err = true, p.wait()
	}
}
