package lab

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/engine"
	"github.com/weirstor/weir/replicate/codec"
)

// Price is the cost of one transfer method.
type Price struct {
	Way   string        `json:"way"`
	Bytes int64         `json:"bytes"`
	Work  time.Duration `json:"work_ns,omitempty"` // processor time of one core; 0: not measured
	Note  string        `json:"note,omitempty"`
}

// Prices holds the cost of one workload under several transfer methods.
type Prices struct {
	Changed    int64            `json:"changed_bytes"` // bytes in the 4 KiB leaf blocks whose content changed
	FileSystem string           `json:"file_system,omitempty"`
	Rows       []Price          `json:"rows"`
	Classes    []api.ChunkCount `json:"classes,omitempty"` // at Balanced, by class and encoding
}

// fixed adds the rows for sending whole fixed-size blocks.
func (p *Prices) fixed(list []codec.FixedCost) {
	for _, f := range list {
		name := fmt.Sprintf("blocks of %d KiB", f.BlockBytes>>10)
		p.Rows = append(p.Rows, Price{Way: name, Bytes: f.Raw}, Price{Way: name + ", zstd each", Bytes: f.Zstd})
	}
}

// Images estimates the cost of transferring the difference between two images of a volume, which
// may be files or devices. It compares whole blocks, Weir's packaging at each sensitivity with the
// whole old image indexed, and zstd --patch-from if zstd is installed. Only transferred bytes
// count, and the images are not modified. model is the path of a model file, or "" for the built-in
// model.
func Images(ctx context.Context, old, new, model string) (*Prices, error) {
	m, err := modelOf(model)
	if err != nil {
		return nil, err
	}

	opt := codec.Options{Model: m}
	a, size, err := openImage(old)
	if err != nil {
		return nil, err
	}
	defer func() { _ = a.Close() }()

	b, size2, err := openImage(new)
	if err != nil {
		return nil, err
	}
	defer func() { _ = b.Close() }()

	p := &Prices{}
	all := []engine.Sensitivity{engine.Fast, engine.Balanced, engine.Thorough}
	for i, s := range all {
		opt.Sensitivity = s
		m, err := codec.Measure(ctx, image{a}, image{b}, max(size, size2), opt)
		if err != nil {
			return nil, err
		}

		if i == 0 {
			p.Changed, p.FileSystem = m.Changed, m.FileSystem
			p.fixed(m.Fixed)
		}

		if s == engine.Balanced {
			p.Classes = Counts(&m.Encodings)
		}

		p.Rows = append(p.Rows, Price{Way: "weir, " + s.String(), Bytes: m.Wire, Work: m.Encode})
	}

	p.Rows = append(p.Rows, patchFrom(ctx, old, new))
	return p, nil
}

// patchFrom measures zstd's compression of the new image with the old image as its dictionary.
func patchFrom(ctx context.Context, old, new string) Price {
	p := Price{Way: "zstd -9 --long=31 --patch-from"}
	if _, err := exec.LookPath("zstd"); err != nil {
		p.Note = "zstd is not installed"
		return p
	}

	cmd := exec.CommandContext(ctx, "zstd", "-q", "-9", "--long=31", "--patch-from="+old, "-c", new)
	var n counter
	cmd.Stdout = &n

	if err := cmd.Run(); err != nil {
		p.Note = err.Error()
		return p
	}

	p.Bytes, p.Work = int64(n), cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime()
	return p
}

// counter is an io.Writer that only counts bytes.
type counter int64

func (c *counter) Write(p []byte) (int, error) {
	*c += counter(len(p))
	return len(p), nil
}

// image is a codec.View of a file. Reads beyond the end return zeroes.
type image struct{ f *os.File }

// ReadAt implements codec.View.
func (i image) ReadAt(p []byte, off int64) error {
	n, err := i.f.ReadAt(p, off)
	if err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	clear(p[n:])
	return nil
}

// openImage opens a file or block device and returns its size.
func openImage(path string) (*os.File, int64, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, 0, err
	}

	size, err := f.Seek(0, io.SeekEnd)
	if err == nil && size == 0 {
		err = errors.New("it is empty")
	}
	if err != nil {
		return nil, 0, errors.Join(fmt.Errorf("image %s: %w", path, err), f.Close())
	}
	return f, size, nil
}
