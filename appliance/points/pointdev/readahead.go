package pointdev

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/classify/origin"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

const (
	aheadBytes  = 256 << 10 // size of one read
	aheadBlocks = 64        // number of cached reads: 16 MiB
)

// readAhead reads a device in large blocks and caches the latest ones. Parsing a file system takes
// many small reads that are close together, and a point is read over the network. It is not safe
// for concurrent use.
type readAhead struct {
	d      target.Device
	blocks map[int64][]byte
	order  []int64
}

// NewReadAhead returns a caching reader of d for one goroutine.
func NewReadAhead(d target.Device) *readAhead { return &readAhead{d: d, blocks: map[int64][]byte{}} }

// ReadAt fills p. Bytes beyond the end of the volume are zero.
func (r *readAhead) ReadAt(p []byte, off int64) error {
	if len(p) >= aheadBytes && off >= 0 && int64(len(p)) <= r.d.Size()-off {
		return inspect(r.d, p, off) // the content of a large file would only displace the metadata
	}

	for len(p) > 0 {
		if off >= r.d.Size() || off < 0 {
			clear(p)
			return nil
		}

		b, err := r.block(off / aheadBytes)
		if errors.As(err, new(*target.MediumError)) { // the damage may be in another part of the block
			n := min(int64(len(p)), r.d.Size()-off)
			clear(p[n:])
			return inspect(r.d, p[:n], off)
		}

		if err != nil {
			return err
		}

		in := off % aheadBytes
		if in >= int64(len(b)) {
			clear(p)
			return nil
		}

		n := copy(p, b[in:])
		p, off = p[n:], off+int64(n)
	}

	return nil
}

// block returns block i. The last block of a volume may be short.
func (r *readAhead) block(i int64) ([]byte, error) {
	if b, ok := r.blocks[i]; ok {
		return b, nil
	}

	b := make([]byte, min(aheadBytes, r.d.Size()-i*aheadBytes))
	if err := inspect(r.d, b, i*aheadBytes); err != nil {
		return nil, err
	}

	if len(r.order) == aheadBlocks {
		delete(r.blocks, r.order[0])
		r.order = r.order[1:]
	}

	r.blocks[i], r.order = b, append(r.order, i)
	return b, nil
}

// inspect reads a device without counting the read as a host's.
func inspect(d target.Device, p []byte, off int64) error {
	if v, ok := d.(*intercept.Volume); ok {
		return v.Inspect(p, off)
	}
	return d.ReadAt(p, off)
}

// OpenFiles opens the file systems of a volume or point.
func OpenFiles(ctx context.Context, d target.Device) (*origin.Files, error) {
	f, err := origin.OpenFiles(ctx, NewReadAhead(d), d.Size())
	if err != nil {
		return nil, fmt.Errorf("file system: %w", err)
	}
	return f, nil
}

// choicesShown limits the commands that AdviseChoices prints.
const choicesShown = 10

// AdviseChoices returns the error for an ambiguous name. Its advice is the given command, once with
// each choice as the last argument.
func AdviseChoices(name string, e *origin.AmbiguousError, command ...string) error {
	var lines []string
	for _, choice := range e.Choices[:min(len(e.Choices), choicesShown)] {
		lines = append(lines, shell.Join(command...)+" "+shell.Word(choice))
	}
	text := "Name the one that you mean"
	if len(e.Choices) > choicesShown {
		text += fmt.Sprintf("; these are the first %d of %d", choicesShown, len(e.Choices))
	}
	return api.Advise(fmt.Errorf("%w: %q: %w", api.ErrInvalid, name, e), "%s", api.Step(text, lines...))
}

// GuestPath returns the path in files that a user means: the one that p stands for in a listing
// (see api.EscapePath) if it exists, and otherwise p itself. p may lack its first slash.
func GuestPath(ctx context.Context, files *origin.Files, p string) (string, error) {
	p = files.Absolute(p)
	if unescaped := api.UnescapePath(p); unescaped != p {
		f, err := files.Find(ctx, unescaped)
		unresolved := errors.As(err, new(*origin.MountError)) || errors.As(err, new(*origin.AmbiguousError))
		if f != nil || (err != nil && !unresolved) {
			return unescaped, err
		}
	}
	return p, nil
}
