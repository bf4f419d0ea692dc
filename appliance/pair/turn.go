package pair

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/intercept/mirror"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target/backoff"
)

// Gateway is the running gateway of a primary's turn.
type Gateway interface {
	// EnterPair refuses if the gateway has something that cannot be mirrored. Otherwise the gateway
	// refuses such things from now on.
	EnterPair() error
	// LeavePair undoes EnterPair.
	LeavePair() error
	// ListenAt makes the gateway accept hosts at the service address, which the machine need not
	// have yet. The zero address undoes that.
	ListenAt(netip.Addr) error
	// Sessions lists the hosts that are attached.
	Sessions() []api.Session
	// CloseNamesIfForced acts on LostWritesFile. The gateway also does that before each login.
	CloseNamesIfForced() error
	// Audit records a change that did not come through the gateway's API.
	Audit(api.AuditEntry)

	// FailedGroups returns the directories, relative to the data directory, of the groups that
	// could not be opened.
	FailedGroups() []string
	// DamagedClones returns the files, relative to the data directory, of the clones that have lost
	// data. It can scrub them first.
	DamagedClones(ctx context.Context, scrub bool) ([]string, error)
	// CheckCertificate returns an error if the gateway's certificate would be unusable at its next
	// start.
	CheckCertificate() error
	// CheckLogs verifies the write logs, and repairs them from the partner.
	CheckLogs(context.Context) error
	// CheckRange does the same for n bytes at off of a file, whose path is relative to the data
	// directory.
	CheckRange(ctx context.Context, path string, off, n int64) error
}

// Turn is a period in which the process has one role. The caller starts the role, calls
// Supervisor.Started, waits for Ended or for the end of the process, closes the role, and calls
// Supervisor.End. After a failed start, it calls Supervisor.StartFailed instead.
type Turn struct {
	Primary bool
	InPair  bool       // false for a single gateway
	Address netip.Addr // the service address; may be zero

	fs        *mirror.FS // nil for a secondary
	started   chan struct{}
	ended     chan struct{}
	end       func()
	notBefore time.Time // the earliest time for the start
	awaited   *session  // if not nil, the turn is declined, so that the primary on this link can return

	gateway        Gateway // set before started is closed
	releaseAddress func()  // guarded by the Supervisor's mutex
}

// FS returns the file system through which a primary must change the data directory. It is nil for
// a secondary.
func (t *Turn) FS() vfs.FS {
	if t.fs == nil {
		return nil
	}
	return t.fs
}

// Ended returns a channel that is closed when the process must change its role.
func (t *Turn) Ended() <-chan struct{} { return t.ended }

// Started returns a channel that is closed when the primary has opened its groups and listeners.
func (t *Turn) Started() <-chan struct{} { return t.started }

func (t *Turn) isStarted() bool { return isClosed(t.started) }

func isClosed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// beginTurn ends the current turn, and prepares the next one. The caller holds the mutex.
func (s *Supervisor) beginTurn(primary bool) {
	if s.turn != nil {
		s.turn.end()
	}

	t := &Turn{
		Primary:        primary,
		InPair:         s.state.isMember(),
		Address:        s.state.Address.Addr(),
		started:        make(chan struct{}),
		ended:          make(chan struct{}),
		releaseAddress: func() {},
	}

	t.end = sync.OnceFunc(func() { close(t.ended) })

	if primary {
		t.fs = mirror.New(vfs.OS{}, s.opt.Data, mirror.Options{
			Local:          s.opt.IsLocal,
			DiskFailed:     s.diskFailed,
			Timeout:        mirrorTimeoutFactor * s.opt.Timeout,
			ReadUnattached: s.readPartner,
			SaveDropped:    s.saveDropped,
			Guard:          s.opt.Guard,
			Repaired:       s.repairReporter(),
			PostponeLoss:   s.postponeLoss,
		})
		t.awaited = s.primaryToAwait()
		t.notBefore = time.Now().Add(min(time.Duration(max(s.failedStarts-1, 0))*time.Second, partnerWait))
	}

	s.turn = t
}

// Begin returns the turn that the process must take now. A member that was alone first waits for
// one vote, which takes a few seconds at most, because it almost always continues as the primary.
// An error is a failed start of the returned turn.
func (s *Supervisor) Begin(ctx context.Context) (*Turn, error) {
	t := s.await(ctx, func(seen *snapshot) bool {
		return seen.view.State != vote.Alone || seen.view.Serving || seen.view.Resting
	}).turn
	_ = backoff.Sleep(ctx, time.Until(t.notBefore)) // the start notices the end of ctx
	if c := t.awaited; c != nil {
		// A partner that is still on this link is exiting, and must not be handed the role.
		c.fail(errShort)
		<-c.ended
		return t, errShort
	}

	if t.Primary && t.InPair {
		// The rules decide at each resync whether the dirty map describes the partner's copy.
		if err := t.fs.Enable(true); err != nil {
			return t, fmt.Errorf("%w: %w", api.ErrConflict, err)
		}
	}
	return t, nil
}

// Started reports that the gateway of a primary's turn accepts hosts. It takes the service address,
// and makes the hosts of the former primary reconnect.
func (s *Supervisor) Started(t *Turn, g Gateway) error {
	s.mu.Lock()
	defer s.mu.Unlock()

	t.gateway = g
	if s.service != nil {
		if err := s.holdAddress(); err != nil {
			return err
		}
		s.resetHosts()
	}

	if forced := s.forcedBy; forced != nil {
		s.forcedBy = nil
		s.tasks.Go(func() { g.Audit(*forced) })
	}

	if s.machine != nil {
		s.failedStarts, s.startError = 0, ""
		s.noteLost(g.FailedGroups()...)
		s.run(s.machine.Opened())
	}

	close(t.started)
	return nil
}

// End reports that the role of a turn is closed. clean means that it closed without an error. A
// primary yields if its partner is in sync, and is not known to have other data. If the process is exiting, a secondary yields too. The
// partner then needs no witness.
func (s *Supervisor) End(t *Turn, clean, exiting bool) {
	s.mu.Lock()
	member, release := s.machine != nil, t.releaseAddress
	s.mu.Unlock()

	release()
	if !member || !t.Primary && !exiting {
		return
	}

	// This message precedes the yield on the link, so the partner has it when it gets the role.
	resigns := t.Primary && (!exiting || !clean)
	if c := s.seen.Load().session; resigns && c != nil {
		c.send(message{Resigns: true})
	}

	if t.Primary && exiting && clean {
		s.keepRoleIfCopiesDiffer(t)
	}

	clean = clean && t.Primary && s.handOver()
	s.mu.Lock()
	defer s.mu.Unlock()

	clean = clean && !s.state.Differ
	if t.Primary {
		s.beginTurn(false)
	}

	if exiting {
		s.run(s.machine.Shutdown(clean))
		s.cancelVote()
	} else {
		s.run(s.machine.Yield(clean))
	}

	if t.Primary {
		s.detachMirror()
		t.fs.Disable()
		s.publish()
	}
}

var errCopiesDiffer = errors.New("this gateway stops without handing the hosts over, because the copies differ")

// keepRoleIfCopiesDiffer keeps a secondary whose copy may be the damaged one from taking over when
// the primary stops. The primary breaks the link, and wins the vote, because it asks first. A
// primary that has lost a file itself still yields.
func (s *Supervisor) keepRoleIfCopiesDiffer(t *Turn) {
	seen := s.seen.Load()
	if !seen.state.Differ || !seen.mirrors() || !t.isStarted() || t.checkFiles() != nil {
		return
	}

	s.opt.Event("warning", "pair.differs", errCopiesDiffer.Error())
	s.keepsRole.Store(true)
	seen.session.fail(errCopiesDiffer)

	// If the witness does not answer, exitIfBlocked ends the process.
	s.await(s.ctx, func(now *snapshot) bool { return now.view.State != vote.Paired })
}
