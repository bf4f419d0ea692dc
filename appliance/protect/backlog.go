package protect

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// DiskReader is a Source whose disks the gateway can read between rounds, so that it needs no copy
// of them.
type DiskReader interface {
	// ReadDisk fills p from a disk as it is now. The content need not be consistent. It is safe for
	// concurrent use with all methods.
	ReadDisk(disk string, p []byte, off int64) error
}

// LocalTarget is a Target in the same process.
type LocalTarget interface {
	Target

	// Backlog returns the Backlog of an open round. The gateway uses disks until the next call.
	Backlog(machine, round string, disks DiskReader) (Backlog, error)

	// LocalHashes is like RoundHashes, but the gateway chooses the scheme. Without a local copy that
	// is the volume's own, whose key must not leave the process.
	LocalHashes(ctx context.Context, at api.RoundDiskName, off, n int64) (Hashes, error)
}

// Backlog bounds the unsent data at a gateway that keeps no copy of the machine. No write may be in
// progress during its calls.
type Backlog interface {
	// Full reports whether the source must call Drain before it writes more.
	Full() bool
	// Drain waits until the provider has most of the data. That may take days, so the source must
	// hold no snapshot.
	Drain(ctx context.Context) error
	// Widen doubles the bound for this round, which otherwise cannot catch up with the machine.
	Widen()
	// Finish waits until the round may be sealed.
	Finish(ctx context.Context) error
}

// unbounded is the Backlog of a gateway that sets no bound.
type unbounded struct{}

func (unbounded) Full() bool                   { return false }
func (unbounded) Drain(context.Context) error  { return nil }
func (unbounded) Widen()                       {}
func (unbounded) Finish(context.Context) error { return nil }

// copy runs Source.Copy within the gateway's bound.
func (l *loop) copy(ctx context.Context, r *Round) (result Result, err error) {
	target, local := l.Target.(LocalTarget)
	if disks, ok := l.Source.(DiskReader); ok && local {
		if r.Backlog, err = target.Backlog(l.Machine, r.ID, disks); err != nil {
			return result, err
		}
	}
	if result, err = l.Source.Copy(ctx, r); err != nil {
		return result, err
	}
	return result, r.Backlog.Finish(ctx)
}
