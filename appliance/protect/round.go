package protect

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Round is an open round as a Source sees it. Its methods and those of its disks are safe for
// concurrent use.
type Round struct {
	ID    string  // 16 hexadecimal digits
	Disks []*Disk // in the order of Machine.Disks
	Last  bool    // it is the last round of a cutover, and a Quiescer has been quiesced

	Requested bool // an operation is waiting for it
	MaySkip   bool // see Result.Skipped
	Backlog   Backlog

	hashKey     []byte                              // empty if the gateway offers none
	hasChecks   bool                                // the gateway knows checks
	difference  atomic.Pointer[api.RoundDifference] // found by a check
	done, total atomic.Int64
	queued      atomic.Int64

	hurried    atomic.Bool
	spareUntil time.Time   // when background checks end
	awaited    atomic.Bool // a request is waiting for the next round

	mu      sync.Mutex
	compare string
	waiting string
}

// Disk is the copy of one disk during a round.
type Disk struct {
	api.RoundDisk
	Lost []target.Range // whole chunks that the gateway cannot read; the source sends them like changes

	check      target.Range
	background bool         // see api.RoundCheck
	checked    atomic.Int64 // bytes from the start of check, or Size after a comparison of the whole disk

	round  *Round
	target Target
	name   api.RoundDiskName
}

// NewRound returns the Round for the reply of t.BeginRound.
func NewRound(t Target, machine string, begun api.Round) *Round {
	r := &Round{ID: begun.ID, MaySkip: begun.MaySkip, Backlog: unbounded{}, hasChecks: len(begun.Checks) > 0}
	r.hashKey = begun.HashKey
	for _, d := range begun.Disks {
		r.Disks = append(r.Disks, &Disk{
			RoundDisk: d,
			round:     r,
			target:    t,
			name:      api.RoundDiskName{Machine: machine, Round: r.ID, Disk: d.Name},
		})
	}

	for i, c := range begun.Checks[:min(len(begun.Checks), len(r.Disks))] {
		d := r.Disks[i]
		d.check, d.background = target.Range{Off: c.Range.Off, Len: c.Range.Len}, c.Background
		for _, lost := range c.Lost {
			d.Lost = append(d.Lost, target.Range{Off: lost.Off, Len: lost.Len})
		}
	}

	return r
}

// Expect adds n bytes to the amount that the round has to read. Disk.Compare and Disk.Send call it
// themselves.
func (r *Round) Expect(n int64) { r.total.Add(n) }

// Advance records that n more bytes were read. Disk.Compare and Disk.Send call it themselves.
func (r *Round) Advance(n int64) { r.done.Add(n) }

// Queued records that the round waits while another machine has its turn.
func (r *Round) Queued() { r.queued.Add(1) }

// Hurry records that the machine is down until the round ends. The round then leaves out the checks
// that a later one can do.
func (r *Round) Hurry() { r.hurried.Store(true) }

// Urgent reports whether the machine is waiting for the round, which must then not be throttled.
func (r *Round) Urgent() bool { return r.Last || r.hurried.Load() }

// Comparing gives the operator the reason why whole disks are read, such as "the VM was restarted".
// The first reason is kept.
func (r *Round) Comparing(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.compare == "" {
		r.compare = reason
	}
}

// Waiting gives the operator the reason why a round that stays open cannot be sealed yet. An empty
// reason withdraws it.
func (r *Round) Waiting(reason string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.waiting = reason
}

func (r *Round) isWaiting() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.waiting != ""
}

// progress fills in the fields of a report that describe the round.
func (r *Round) progress(in *api.ProtectorReport) {
	r.mu.Lock()
	defer r.mu.Unlock()
	in.Round, in.Done, in.Total, in.Compare, in.Waiting = r.ID, r.done.Load(), r.total.Load(), r.compare, r.waiting
	in.Queued = r.queued.Load()
	in.Checked = r.hasChecks && !slices.ContainsFunc(r.Disks, func(d *Disk) bool { return d.Unchecked().Len > 0 })
}

// Write writes p, of any length, at off. Overlapping writes that are in flight together take effect
// in any order.
func (d *Disk) Write(ctx context.Context, p []byte, off int64) error {
	for part := range slices.Chunk(p, api.RoundWriteMax) {
		if err := d.target.WriteRound(ctx, d.name, part, off); err != nil {
			return err
		}
		off += int64(len(part))
	}
	return nil
}

// Zero makes [off, off+n) read as zeroes.
func (d *Disk) Zero(ctx context.Context, off, n int64) error {
	return d.target.ZeroRound(ctx, d.name, off, n)
}

// Hashes returns the ChunkHash of each chunk of the copy's current content in [off, off+n). off
// must be a multiple of ChunkBytes, and n at most api.RoundHashesMax. If the round is then aborted,
// the next one has no Since for this disk.
func (d *Disk) Hashes(ctx context.Context, off, n int64) (Hashes, error) {
	return d.hashes(ctx, d.name, off, n)
}

func (d *Disk) hashes(ctx context.Context, at api.RoundDiskName, off, n int64) (Hashes, error) {
	if local, ok := d.target.(LocalTarget); ok {
		return local.LocalHashes(ctx, at, off, n)
	}

	key, err := leaf.KeyOf(d.round.hashKey)
	if err != nil {
		return Hashes{}, fmt.Errorf("the hash key of round %s: %w", d.round.ID, err)
	}

	at.Keyed = true
	list, err := d.target.RoundHashes(ctx, at, off, n)
	return Hashes{Scheme: key.Scheme(), Off: off, List: list}, err
}
