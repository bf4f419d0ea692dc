package export

import (
	"cmp"
	"context"
	"errors"
	"io"
	"strings"

	"github.com/weirstor/weir/classify/fs/layout"
)

// Identify returns the layout.ContentID of the disk's present content, and a summary such as "gpt:
// ext4, swap". Either may be "".
func (d *Disk) Identify() (id, summary string, err error) {
	start := make([]byte, layout.ContentIDBytes)
	if err := (paddedView{d.file}).ReadAt(start, 0); err != nil {
		return "", "", err
	}
	id = layout.ContentID(start)
	summary, _, _ = strings.Cut(id, ":")
	if found, err := layout.Survey(paddedView{d.file}, d.Size); err == nil { // A disk with bad sectors still has its ID.
		summary = cmp.Or(found.PlainName(), summary)
	}
	return id, summary, nil
}

// IdentifyPoint returns the layout.ContentID of a volume of the given size at a recovery point.
func IdentifyPoint(ctx context.Context, c Client, group, point, volume string, size int64) (string, error) {
	start, n := make([]byte, layout.ContentIDBytes), min(size, layout.ContentIDBytes)
	content, err := c.PointContent(ctx, group, point, volume, 0, n)
	if err != nil {
		return "", err
	}
	defer content.Close()
	if _, err := io.ReadFull(content, start[:n]); err != nil {
		return "", err
	}
	return layout.ContentID(start), nil
}

// paddedView reads zeroes beyond the end of a file.
type paddedView struct{ file io.ReaderAt }

func (v paddedView) ReadAt(p []byte, off int64) error {
	clear(p)
	if _, err := v.file.ReadAt(p, off); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}
