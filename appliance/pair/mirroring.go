package pair

import (
	"context"
	"errors"
	"fmt"
	"net"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// mirrorTimeoutFactor times Options.Timeout is how long the secondary's disk may lag behind the
	// primary's.
	mirrorTimeoutFactor = 5
	// resyncPauseMax bounds the pause before a resync that follows failed ones. The secondary waits
	// longer than this for its start.
	resyncPauseMax  = 20 * time.Second
	handoverTimeout = time.Minute
)

// mirrorRun is one use of a session's data connections, by the primary or by the secondary.
type mirrorRun struct {
	session *session
	cancel  context.CancelFunc

	fs   *mirror.FS                  // primary only
	link atomic.Pointer[mirror.Link] // primary only; nil until it is attached

	done chan struct{} // secondary only: closed when no file operation is in progress any more
	err  error         // set before done is closed
}

// beginMirror claims the session's data connections. If they were used before, it breaks the link
// instead: the next link has new ones, and the rules repeat their order.
func (s *Supervisor) beginMirror() (context.Context, *mirrorRun, [mirror.Conns]net.Conn) {
	c := s.session
	if c.spent {
		c.fail(errSpent)
		return nil, nil, [mirror.Conns]net.Conn{}
	}
	ctx, cancel := context.WithCancel(s.ctx)
	c.spent, s.mirror = true, &mirrorRun{session: c, cancel: cancel}
	return ctx, s.mirror, [mirror.Conns]net.Conn(c.link.Data())
}

// startResync makes the secondary's copy equal to this one, and then keeps mirroring.
func (s *Supervisor) startResync(id uint64, full bool) {
	ctx, run, conns := s.beginMirror()
	if run == nil {
		return
	}

	turn, pause := s.turn, min(time.Duration(s.failedResyncs*s.failedResyncs)*time.Second/2, resyncPauseMax)
	run.fs = turn.fs

	s.tasks.Go(func() {
		if backoff.Sleep(ctx, pause) != nil {
			return
		}
		err := s.resync(ctx, run, turn.gateway, conns, full)
		if err == nil {
			run.session.post(func() { s.resynced(run, id, full) })
			l := run.link.Load()
			<-l.Done()
			err = l.Err()
		}
		run.session.post(func() { s.mirrorEnded(run, err) })
	})
}

func (s *Supervisor) resync(ctx context.Context, run *mirrorRun, g Gateway, conns [mirror.Conns]net.Conn, full bool) error {
	l, err := run.fs.Attach(conns)
	if err == nil {
		run.link.Store(l)
		err = s.rescue(ctx, l, g, full)
	}

	if err == nil {
		check := func(path string, off, n int64) error { return g.CheckRange(ctx, path, off, n) }
		err = l.Resync(ctx, mirror.ResyncOptions{ScanOptions: mirror.ScanOptions{Rate: s.opt.ResyncRate, Check: check}, UseMap: !full})
		s.copiedBytes.Add(l.Stats().Resync.CopiedBytes)
	}

	if err != nil {
		s.noteFault(err)
		s.mu.Lock()
		defer s.mu.Unlock()
		s.failedResyncs++
	}

	return err
}

func (s *Supervisor) resynced(run *mirrorRun, id uint64, full bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.mirror != run {
		return
	}

	s.failedResyncs, s.lossDeadline = 0, time.Time{}
	s.fault.Store(new(""))
	if full || s.state.Compared.IsZero() {
		s.state.Compared, s.state.Differ = time.Now(), false
		s.verified.Store(nil)
	}

	p := run.link.Load().Stats().Resync
	s.opt.Log.Info("the secondary has caught up", "whole_copy_compared", full, "compared_bytes", p.DoneBytes, "copied_bytes", p.CopiedBytes)
	s.run(s.machine.Resynced(id))
}

// resyncProgress returns the progress of the resync that this primary runs, or nil.
func (seen *snapshot) resyncProgress() *api.Progress {
	if seen.mirror == nil || seen.view.State != vote.Alone {
		return nil
	}
	var p mirror.Progress
	if l := seen.mirror.link.Load(); l != nil {
		p = l.Stats().Resync
	}
	return &api.Progress{What: "comparing the copies", Done: p.DoneBytes, Total: p.TotalBytes, Unit: "bytes"}
}

// detachMirror lets the primary's syncs return without the secondary.
func (s *Supervisor) detachMirror() {
	if run := s.mirror; run != nil && run.fs != nil {
		run.cancel()
		run.fs.ContinueAlone()
		s.mirror = nil
	}
}

// handOver makes both copies equal and durable after the gateway has closed, and reports whether
// that has succeeded.
func (s *Supervisor) handOver() bool {
	seen := s.seen.Load()
	if !seen.view.InSync || seen.mirror == nil {
		return false
	}

	c := seen.session
	c.handover.Store(true)
	c.send(message{Handover: true})
	c.flush()
	ctx, cancel := context.WithTimeout(s.ctx, handoverTimeout)
	defer cancel()

	if err := seen.mirror.link.Load().Handover(ctx); err != nil {
		c.fail(fmt.Errorf("handing over: %w", err))
		<-c.ended // a partner whose disk may have failed must not get the role
		return false
	}

	return true
}

// serveMirror applies the primary's file operations to the data directory.
func (s *Supervisor) serveMirror() {
	ctx, run, conns := s.beginMirror()
	if run == nil {
		return
	}
	run.done = make(chan struct{})
	s.tasks.Go(func() {
		run.err = mirror.Serve(ctx, s.opt.Data, conns, mirror.ServeOptions{Local: s.opt.IsLocal})
		close(run.done)
		run.session.post(func() { s.mirrorEnded(run, run.err) })
	})
}

// stopServingMirror returns when the primary can no longer change the data directory. A secondary
// whose disk has failed must not take over, so it ends the process.
func (s *Supervisor) stopServingMirror() {
	run := s.mirror
	if run == nil {
		return
	}

	run.cancel()
	<-run.done
	s.mirror = nil

	if !isDiskError(run.err) {
		return
	}

	mayServe := s.state.Record.State == vote.Paired || s.state.Record.State == vote.Alone
	s.markStale()
	if vfs.IsNoSpace(run.err) {
		s.state.FullAt = time.Now()
		s.mustSave()
	}
	if mayServe {
		s.exitForDisk(run.err)
	}

	s.noteFault(run.err)
}

func isDiskError(err error) bool {
	_, is := errors.AsType[*mirror.DiskError](err)
	return is
}

// mirrorEnded breaks the link after a fault of its data connections. An end that a step has caused,
// or that the partner has announced, is no fault.
func (s *Supervisor) mirrorEnded(run *mirrorRun, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.mirror != run:
	case isDiskError(err) && s.state.Record.State == vote.Paired:
		s.run(s.machine.Shutdown(false))
		s.exitForDisk(err)
	case !run.session.handover.Load():
		run.session.fail(err)
	}
}
