package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"runtime/debug"
	"strings"
	"syscall"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target/backoff"
)

// sizes are in bytes.
type sizes struct{ content, first, idle, index int64 }

// image is a codec.View of a file. The zero value has only zeroes.
type image struct{ path string }

func (m image) ReadAt(p []byte, off int64) error {
	if clear(p); m.path == "" {
		return nil
	}

	f, err := os.Open(m.path)
	if err != nil {
		return err
	}
	defer f.Close()

	if _, err := f.ReadAt(p, off); !errors.Is(err, io.EOF) {
		return err
	}
	return nil
}

// node is a store, and the image of each of its points.
type node struct {
	opt    replica.Options
	images map[ident.Point]image
}

// with opens the store for a call of f.
func (n *node) with(coldAfter time.Duration, f func(*replica.Set) error) error {
	n.opt.ColdAfter = coldAfter
	set, err := replica.Open(n.opt)
	if err != nil {
		return err
	}
	set.SetDisks(nil)
	return errors.Join(f(set), set.Close())
}

// never is an age that no pack reaches.
const never = 1000 * time.Hour

// newNode returns a node whose wire packs must be closed.
func newNode(dir string) (*node, error) {
	wire, err := packs.Open(dir+"/packs", packs.Options{})
	opt := replica.Options{Dir: dir + "/replica", Packs: wire, Domain: func(ident.GroupID) string { return "cluster" }}
	return &node{opt: opt, images: map[ident.Point]image{}}, err
}

func measureWeir(ctx context.Context, dir string, machines [][]string) (s sizes, err error) {
	n, err := newNode(dir)
	if err != nil {
		return s, err
	}
	defer func() { err = errors.Join(err, n.opt.Packs.Close()) }()

	err = n.with(never, func(set *replica.Set) (err error) {
		for _, paths := range machines {
			if err == nil {
				err = n.newGroup().ingest(ctx, set, paths)
			}
		}
		s.content, s.first = set.Usage().BlocksLive*leaf.BlockSize, set.Usage().PackBytes
		if err != nil {
			return err
		}
		return timed("reading at first", func() error { return n.compare(set) })
	})
	if err == nil {
		err = n.with(time.Second, func(set *replica.Set) error { return timed("shrinking", func() error { return awaitIdle(ctx) }) })
	}

	if err == nil { // opening also moves the index's log into its tables
		err = n.with(never, func(set *replica.Set) error {
			s.idle = set.Usage().PackBytes
			return timed("reading when idle", func() error { return n.compare(set) })
		})
	}

	if err == nil {
		s.index, err = treeBytes(n.opt.Dir + "/index")
	}
	return s, err
}

// group is the source of one volume's points.
type group struct {
	node     *node
	id       ident.GroupID
	timeline ident.Timeline
	change   codec.VolumeChange
	head     ident.Point
}

func (n *node) newGroup() *group {
	return &group{
		node:     n,
		id:       ident.GroupID{UUID: ident.NewUUID()},
		timeline: ident.Timeline{UUID: ident.NewUUID()},
		change:   codec.VolumeChange{Volume: ident.VolumeID{UUID: ident.NewUUID()}, New: image{}},
	}
}

// ingest stores the images as further points, in bulk packs like a first sync on a fast link.
func (g *group) ingest(ctx context.Context, set *replica.Set, paths []string) error {
	n, change := g.node, &g.change
	encoder := codec.NewEncoder(codec.Options{AlwaysBulk: true, IndexBytes: -1})
	for _, path := range paths {
		info, err := os.Stat(path)
		if err != nil {
			return err
		}

		change.Size, change.Old, change.New = info.Size(), change.New, image{path}
		change.Extents = []codec.Extent{{Len: info.Size(), Tag: classify.MakeTag(classify.LargeData, classify.Unknown, true)}}
		sum, err := encoder.Encode(ctx, []codec.VolumeChange{*change}, func(p pack.Pack) error { return n.opt.Packs.Put(g.id, p.ID, p.Bytes) })
		if err != nil {
			return err
		}

		encoder.Accept()
		change.State = sum.Volumes[0].State

		c := &chain.Commit{
			Group:    g.id,
			Timeline: g.timeline,
			Previous: g.head,
			First:    g.head.End + 1,
			End:      g.head.End + 1,
			Packs:    sum.Packs,
			Volumes: []chain.VolumeState{{
				Volume:    change.Volume,
				Name:      "disk",
				Size:      change.Size,
				BlockSize: 512,
				State:     change.State,
			}},
		}

		g.head = c.Point()
		n.images[g.head] = image{path}
		set.Advance(replica.Entry{Number: uint64(c.End), Commit: c})

		if err := set.WaitApplied(ctx, g.head); err != nil {
			return err
		}
	}

	return nil
}

// compare compares every point with its image.
func (n *node) compare(set *replica.Set) error {
	const step = 1 << 20
	got, want := make([]byte, step), make([]byte, step)
	for p, m := range n.images {
		r, err := set.Point(p)
		if err != nil {
			return err
		}

		v := r.Volumes()[0]
		for off := int64(0); off < v.Size; off += step {
			length := min(step, v.Size-off)
			if err := errors.Join(r.ReadAt(v.Volume, got[:length], off), m.ReadAt(want[:length], off)); err != nil {
				return err
			}
			if !bytes.Equal(got, want) {
				return fmt.Errorf("the store differs from %s in the MiB at %d", m.path, off)
			}
		}
	}

	return nil
}

func processorTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u) // it fails only for invalid arguments
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// timed prints the processor time of f, and the peak of the process's resident memory meanwhile.
func timed(what string, f func() error) error {
	debug.FreeOSMemory()
	resetErr := os.WriteFile("/proc/self/clear_refs", []byte("5"), 0) // resets VmHWM; see proc(5)
	before := processorTime()
	err := f()
	status, readErr := os.ReadFile("/proc/self/status")
	_, peak, _ := strings.Cut(string(status), "VmHWM:")
	var kib int
	_, scanErr := fmt.Sscan(peak, &kib)
	fmt.Fprintf(os.Stderr, "%s: %.2f processor seconds, %d MiB\n", what, (processorTime() - before).Seconds(), kib>>10)
	return errors.Join(err, resetErr, readErr, scanErr)
}

// awaitIdle waits until the process has used almost no processor time for six seconds, which is
// longer than any pause of the store.
func awaitIdle(ctx context.Context) error {
	for {
		before := processorTime()
		if err := backoff.Sleep(ctx, 6*time.Second); err != nil || processorTime()-before < 25*time.Millisecond {
			return err
		}
	}
}
