package node

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/raftstore"
	"github.com/weirstor/weir/target/backoff"
)

// Rate limits on the audit entries that one caller causes through the provider's port, so that
// nobody can push other entries out of the log. Each pair is a burst and a rate per second.
const (
	portChangesAtOnce, portChangesEach   = 10000, 2.0
	portDetailAtOnce, portDetailEach     = 4 << 20, 1 << 10 // bytes of requests
	portRefusalsAtOnce, portRefusalsEach = 10, 1.0 / 600    // per action, because a revoked gateway retries every second
	portEventsAtOnce, portEventsEach     = 20, 1.0 / 600    // events about deleted snapshots
)

// portAudit writes requests at the provider's port to the daemon's audit log.
type portAudit struct {
	log   *audit.Log
	event func(level, kind, text string)
	alone bool // only this process reaches the port, and the admin port already logs the user

	changes, detail, refusals, deletions audit.Rate
	unseen                               atomic.Uint64 // refusals that the rate limit has dropped
}

// newPortAudit uses the admin port's audit log, or opens the log itself if that port is off.
func newPortAudit(s *daemon.Process, log *audit.Log) (*portAudit, error) {
	a := &portAudit{
		log:       log,
		event:     s.Event,
		alone:     s.Role == api.RoleAll && !s.Config.Listens(),
		changes:   audit.Rate{Burst: portChangesAtOnce, Each: portChangesEach, Now: time.Now},
		detail:    audit.Rate{Burst: portDetailAtOnce, Each: portDetailEach, Now: time.Now},
		deletions: audit.Rate{Burst: portEventsAtOnce, Each: portEventsEach, Now: time.Now},
		refusals:  audit.Rate{Burst: portRefusalsAtOnce, Each: portRefusalsEach, Now: time.Now},
	}
	if a.log == nil {
		var err error
		if a.log, err = audit.Open(s.Files, filepath.Join(s.Config.Data, daemon.AdminDir, "audit"), time.Now); err != nil {
			return nil, err
		}
		s.Closers.Add("audit log", a.log.Close)
	}

	return a, nil
}

// Begin implements raftstore.Audit.
func (a *portAudit) Begin(ctx context.Context, c raftstore.Change) (func(error), error) {
	if a.alone {
		return func(error) {}, nil
	}

	for wait := a.changes.Take(callerOf(c), 1); wait > 0; wait = a.changes.Take(callerOf(c), 1) {
		if err := backoff.Sleep(ctx, wait); err != nil {
			return nil, err
		}
	}

	end := a.write(c)
	return func(err error) {
		if err != nil {
			end(api.ProblemOf(apierr.FromCluster(err)).Status, err.Error())
		} else {
			end(http.StatusOK, "")
			a.reportDeletion(c)
		}
	}, nil
}

// reportDeletion publishes an event if a gateway has deleted a snapshot, which begins with removing
// its name. Snapshots also expire in this way, so it is no alert.
func (a *portAudit) reportDeletion(c raftstore.Change) {
	if c.Role == string(certs.Gateway) && c.Action == "namePoint" && c.Request["name"] == nil && a.deletions.Take(callerOf(c), 1) == 0 {
		a.event("info", "snapshot.deleted", fmt.Sprintf("gateway %s has deleted a snapshot of group %.200s", c.Name, c.Target))
	}
}

// Refused implements raftstore.Audit.
func (a *portAudit) Refused(c raftstore.Change, why error) {
	if a.refusals.Take(callerOf(c)+" "+c.Action, 1) > 0 {
		a.unseen.Add(1)
		return
	}
	problem := why.Error()
	if n := a.unseen.Swap(0); n > 0 {
		problem += fmt.Sprintf(" (%d earlier refusals are not in this log)", n)
	}
	a.write(c)(http.StatusForbidden, problem)
}

func callerOf(c raftstore.Change) string { return strings.TrimSuffix(c.Role+"/"+c.Name, "/") }

// write begins an audit entry. An unwritable log does not block the change, because deleting points
// is the way out of a full disk.
func (a *portAudit) write(c raftstore.Change) (end func(status int, problem string)) {
	host, _, _ := net.SplitHostPort(c.From)
	e := api.AuditEntry{
		Who:    callerOf(c),
		Role:   c.Role,
		Via:    "cluster",
		From:   cmp.Or(host, "-"),
		Action: c.Action,
		Target: fmt.Sprintf("%.200s", c.Target),
	}

	if request := audit.RedactValue(c.Request); len(c.Request) > 0 && a.detail.Take(e.Who, float64(len(request))) == 0 {
		e.Request = request
	}

	seq, err := a.log.Begin(e)
	return func(status int, problem string) {
		if err == nil {
			err = a.log.End(seq, status, fmt.Sprintf("%.500s", problem), nil)
		}
		if err != nil {
			a.event("error", "audit.failed", fmt.Sprintf("%s by %s from %s is not in the audit log: %v", e.Action, e.Who, e.From, err))
		}
	}
}
