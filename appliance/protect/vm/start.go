package vm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// startID takes the place of a job's ID in the name of a bitmap that marks all writes since a disk
// had a stamp.
func startID(stamp string) string { return fmt.Sprintf("start%x", xxh3.HashString128(stamp).Bytes()) }

// unprovenID does the same for a bitmap that may have missed a write. No round uses it.
const unprovenID = "unproven"

// startTracker carries the knowledge of a stopped VM's images over to its next QEMU. It is safe for
// concurrent use.
type startTracker struct {
	armed chan struct{} // signalled when there are known images

	mu       sync.Mutex // held while the bitmaps are added
	known    map[string]*knownImage
	unproven error // why the latest start has left disks without a bitmap
}

// expect replaces the known images with those of a VM that is shut off. It returns why some cannot
// be watched.
func (t *startTracker) expect(disks []disk) (unwatched error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	known := map[string]*knownImage{}
	for _, d := range disks {
		if old := t.known[d.Name]; old != nil && old.Stamp == d.Stamp {
			known[d.Name] = old
		} else if k, err := watchImage(d); err == nil {
			known[d.Name] = k
		} else {
			unwatched = errors.Join(unwatched, err)
		}
	}

	if t.known, t.unproven = known, nil; len(known) > 0 {
		select {
		case t.armed <- struct{}{}:
		default:
		}
	}

	return unwatched
}

// images returns the known images by disk. The map is never modified.
func (t *startTracker) images() map[string]*knownImage {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.known
}

// TrackStart adds a bitmap to each disk of a VM that has started, if that disk provably is as it
// was last seen while the VM was shut off. An error only says why a disk may have to be read. It is
// safe for concurrent use with all methods.
func (s *Source) TrackStart(ctx context.Context) error {
	t := &s.starts
	t.mu.Lock()
	defer t.mu.Unlock()

	if len(t.known) == 0 {
		return t.unproven
	}

	return withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		if running, err := h.running(ctx); err != nil || !running {
			return err
		}
		inv, err := h.inspect(ctx)
		if err != nil || !inv.Running {
			return err
		}
		t.unproven = s.config.addStartBitmaps(ctx, h, inv, t.known)
		t.known = nil
		return t.unproven
	})
}

// addStartBitmaps first adds the bitmaps, and then proves that nothing was written before. Only
// then do they get the names that rounds look for, so an interruption leaves no bitmap that is
// trusted wrongly.
func (c Config) addStartBitmaps(ctx context.Context, h hypervisor, inv inventory, known map[string]*knownImage) (unproven error) {
	if err := checkIOThreads(ctx, h); err != nil {
		return err
	}

	if jobs, err := blockJobs(ctx, h); err != nil {
		return err
	} else if len(jobs) > 0 {
		return errors.New("a block job is using the VM's disks")
	}

	add := []qmp.Args{}
	for _, d := range inv.Disks {
		if known[d.Name] != nil {
			add = append(add, action("block-dirty-bitmap-add", qmp.Args{"node": d.Node, "name": c.bitmapName(d, unprovenID)}))
		}
	}

	// A transaction waits for the requests in flight, so each write is either counted or marked.
	if err := h.monitor(ctx, "transaction", qmp.Args{"actions": add}, nil); err != nil {
		return err
	}

	inv, err := h.inspect(ctx) // the first inventory may be that of an earlier QEMU
	if err != nil {
		return err
	}

	for _, d := range inv.Disks {
		k := known[d.Name]
		if k == nil {
			continue
		}

		first, proven := c.bitmapName(d, unprovenID), c.bitmapName(d, startID(k.Stamp))
		err := k.checkUnwritten(ctx, h, d)
		if err == nil { // the merge fails if QEMU was replaced during the proof
			err = h.monitor(ctx, "transaction", qmp.Args{"actions": []qmp.Args{
				action("block-dirty-bitmap-add", qmp.Args{"node": d.Node, "name": proven}),
				action("block-dirty-bitmap-merge", qmp.Args{
					"node":    d.Node,
					"target":  proven,
					"bitmaps": []string{first},
				}),
			}}, nil)
		}

		if err != nil {
			unproven = errors.Join(unproven, fmt.Errorf("disk %s: %w", d.Name, err))
		}

		_ = h.monitor(ctx, "block-dirty-bitmap-remove", qmp.Args{"node": d.Node, "name": first}, nil) // otherwise the next job removes it
	}

	return unproven
}

// checkUnwritten returns an error unless a running VM's disk still has the known content.
func (k *knownImage) checkUnwritten(ctx context.Context, h hypervisor, d disk) error {
	if !k.openedAs(d) {
		return errors.New("its definition has changed")
	}

	// Not every device counts discards, and QEMU may hold their effect only in its cache of the
	// image's metadata. A flush makes that a write to the file. QMP has no command for it.
	if d.Format != "raw" {
		var refusal string
		if err := h.monitor(ctx, "human-monitor-command", qmp.Args{"command-line": "qemu-io " + d.Node + " flush"}, &refusal); err != nil {
			return err
		} else if refusal != "" {
			return fmt.Errorf("QEMU cannot flush it: %s", strings.TrimSpace(refusal))
		}
	}

	var devices []blockStats
	if err := h.monitor(ctx, "query-blockstats", nil, &devices); err != nil {
		return err
	}
	if !slices.ContainsFunc(devices, func(s blockStats) bool { return s.QDev == d.QDev && s.writesTo(d.Node) && !s.written() }) {
		return errors.New("the VM wrote to it before its changes could be tracked")
	}
	if k.changed() {
		return errors.New("one of its files has changed since the VM was seen shut off")
	}
	return nil
}
