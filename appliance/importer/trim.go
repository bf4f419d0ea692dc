package importer

import (
	"context"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
)

// Copied is a finished copy that nobody else uses.
type Copied interface {
	fs.View
	Size() int64
	// Discard makes zeroes of a range, which take no room.
	Discard(target.Range) error
}

// Trimmed is what Trim did to one file system.
type Trimmed struct {
	Kind, Place string // "ext4", "partition 2"; "" is the whole disk
	Bytes       int64  // that are zeroes now
	Doubt       string // why it was left as it is, for people
}

// Trim discards the free space of the file systems on c, as fstrim would. It works on the copy and not on the source, which may be a stream,
// or change between two reads.
func Trim(ctx context.Context, c Copied) ([]Trimmed, error) {
	found, err := layout.Find(c, c.Size(), false, nil)
	if err != nil {
		return nil, err
	}
	var all []Trimmed
	for _, s := range found.Systems {
		unused, doubt, err := s.Unused(ctx)
		if err != nil {
			return nil, err
		}
		t := Trimmed{Kind: s.Kind(), Place: s.Label, Doubt: doubt}
		for _, r := range unused {
			if err := ctx.Err(); err != nil {
				return nil, err
			}
			if err := c.Discard(r); err != nil {
				return nil, err
			}
			t.Bytes += r.Len
		}
		all = append(all, t)
	}
	return all, nil
}
