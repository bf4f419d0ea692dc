package importer

import (
	"cmp"
	"context"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
)

// Copied is a finished copy that nobody else uses.
type Copied interface {
	fs.View
	Size() int64
	// Discard zeroes a range and frees its space.
	Discard(target.Range) error
}

// TrimResult is the result of Trim for one file system or other recognized content.
type TrimResult struct {
	Kind, Place string // "ext4", "partition 2"; "" is the whole disk
	Bytes       int64  // discarded
	Doubt       string // why nothing was discarded
	Unread      bool   // it is not a file system that Trim can read
}

// trimmable lists the file systems that Trim can read, for messages.
const trimmable = "only ext4, XFS and NTFS can be trimmed"

// Trim discards the free space of the file systems on c, as fstrim would, and reports why it leaves
// anything else unchanged. The result is never empty. Trim works on the copy because the source may
// be a stream, or may change between two reads.
func Trim(ctx context.Context, c Copied) ([]TrimResult, error) {
	found, err := layout.Survey(c, c.Size())
	if err != nil {
		return nil, err
	}

	var all []TrimResult
	for _, s := range found.Systems {
		unused, doubt, err := s.Unused(ctx)
		if err != nil {
			return nil, err
		}

		t := TrimResult{Kind: s.Kind(), Place: s.Label, Doubt: doubt}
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

	for _, u := range found.Unread {
		all = append(all, TrimResult{Kind: u.Kind, Place: u.Label, Doubt: cmp.Or(u.Why, trimmable), Unread: true})
	}

	if len(all) == 0 {
		all = append(all, TrimResult{Kind: "unknown content", Doubt: trimmable, Unread: true})
	}
	return all, nil
}
