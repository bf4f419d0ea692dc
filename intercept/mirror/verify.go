package mirror

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/weirstor/weir/intercept/vfs"
)

const differencesMax = 100

// Report is the result of a verification.
type Report struct {
	Files           int
	Bytes           int64        // read from each disk
	Differences     []Difference // the first 100
	DifferenceCount int
}

// Difference is a place where the two copies differ.
type Difference struct {
	Path     string // relative to the root
	Off, Len int64  // the range in bytes, if the content differs
	Reason   string
}

func (d Difference) String() string {
	if d.Len == 0 {
		return d.Path + ": " + d.Reason
	}
	return fmt.Sprintf("%s: %s in %d bytes at offset %d", d.Path, d.Reason, d.Len, d.Off)
}

// verification is a scan that collects differences.
type verification struct {
	*scan
	mu     sync.Mutex
	report Report
}

// Verify compares the names, lengths and content of the two copies while the FS is paired and in
// use. Only opt.Check changes them. A resync without the dirty map removes the differences. Ending
// ctx leaves the link intact.
func (l *Link) Verify(ctx context.Context, opt ScanOptions) (Report, error) {
	if l.fs.paired() != l {
		return Report{}, errors.New("verify: the secondary is not in sync")
	}
	if !l.verifying.TryLock() {
		return Report{}, errors.New("verify: another verification is running")
	}
	defer l.verifying.Unlock()

	v := &verification{scan: newScan(l, opt, &l.verify)}
	targets, err := v.names()
	if err == nil {
		err = v.files(ctx, targets, v.file)
	}
	if err != nil {
		return Report{}, fmt.Errorf("verify: %w", err)
	}

	v.report.Files, v.report.Bytes = len(targets), l.verify.read.Load()
	return v.report, nil
}

func (v *verification) add(d Difference) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.report.DifferenceCount++; len(v.report.Differences) < differencesMax {
		v.report.Differences = append(v.report.Differences, d)
	}
}

// names compares the names, and returns the files that both sides have.
func (v *verification) names() ([]target, error) {
	f := v.link.fs
	if _, err := v.link.list(v.link.slowTimeout()); err != nil { // fills the caches of both machines, so that the lock is held only briefly
		return nil, err
	}
	defer f.names.exclusive(".").unlock()

	all, err := v.link.list(v.link.timeout())
	if err != nil {
		return nil, err
	}

	missing := kinds(all.missing)
	for _, e := range all.missing {
		v.add(Difference{Path: e.rel, Reason: "missing on the secondary"})
	}

	for _, e := range all.extra {
		v.add(Difference{Path: e.rel, Reason: "exists only on the secondary"})
	}

	var targets []target
	for _, e := range all.local {
		if e.kind == kindFile && missing[e.rel] == 0 {
			targets = append(targets, target{node: f.tree.ref(e.rel), size: e.size, changes: &changes{tail: 0}})
		}
	}

	return targets, nil
}

func (v *verification) file(ctx context.Context, t target, local vfs.File) error {
	l := v.link
	found := func(d Difference) {
		if rel, exists := l.fs.tree.path(t.node); exists {
			d.Path = rel
			v.add(d)
		}
	}

	if err := v.announceTruncation(t); err != nil {
		return err
	}

	var size int64
	err := v.locked(t.node, message{op: opSize}, func(r fileRequest) error {
		reply, err := r.await(l.timeout())
		if err != nil {
			return err
		}
		if size, err = local.Size(); err == nil && reply.n != size {
			found(Difference{Reason: fmt.Sprintf("%d bytes long on the primary and %d on the secondary", size, reply.n)})
		}
		return err
	})
	if err != nil {
		return err
	}

	return v.compare(ctx, t, local, size, func(suspects []span) error {
		r := span{suspects[0].off, suspects[len(suspects)-1].end}
		if err := v.announce(t, r); err != nil {
			return err
		}
		return v.locked(t.node, hashRequest(r), func(request fileRequest) error {
			spans, err := v.diff(request, local, r, l.timeout())
			for _, s := range spans {
				found(Difference{Off: s.off, Len: s.end - s.off, Reason: "the content differs"})
			}
			return err
		})
	})
}

// locked sends a request about n and passes it to fn. The file cannot change on either side until
// fn returns.
func (v *verification) locked(n *node, m message, fn func(fileRequest) error) error {
	return v.link.withFile(n, func(remote remoteFile) error {
		m.handle = remote.handle
		r := v.link.request(remote.lane, m)
		remote.lane.flush()
		return fn(fileRequest{r, v.link})
	})
}
