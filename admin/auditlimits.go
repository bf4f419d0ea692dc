package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/audit"
	"github.com/weirstor/weir/admin/auth"
)

const (
	clipBytes = 1 << 10 // longest target or problem in the audit log

	changesBurst, changesPerSecond = 1000, 2.0        // changes per caller; a day at this rate is about 100 MB of log
	detailBurst, detailPerSecond   = 4 << 20, 1 << 10 // bytes per caller for the request and the states before and after
	failedBurst, failedPerSecond   = 60, 0.1          // failed logins of all callers together
)

// auditLimits bounds how much each caller can write to the audit log, so that nobody can push out
// other people's entries.
type auditLimits struct {
	changes, detail, failed *audit.Rate
	unlogged                *atomic.Uint64 // failed logins that were not logged
}

func newAuditLimits(now func() time.Time) auditLimits {
	return auditLimits{
		changes:  &audit.Rate{Burst: changesBurst, Each: changesPerSecond, Now: now},
		detail:   &audit.Rate{Burst: detailBurst, Each: detailPerSecond, Now: now},
		failed:   &audit.Rate{Burst: failedBurst, Each: failedPerSecond, Now: now},
		unlogged: new(atomic.Uint64),
	}
}

// tooManyChanges is api.ErrTooMany with the time to wait.
type tooManyChanges struct{ wait time.Duration }

func (e *tooManyChanges) Error() string {
	return fmt.Sprintf("%v: this caller has made too many changes for the audit log; try again in %v", api.ErrTooMany, e.wait.Round(time.Second/10))
}

// RetryAfter is how long to wait before the next change.
func (e *tooManyChanges) RetryAfter() time.Duration { return e.wait }

// Unwrap returns api.ErrTooMany.
func (e *tooManyChanges) Unwrap() error { return api.ErrTooMany }

// checkRate refuses a change if the caller makes too many. The local token is exempt, because its
// holder can edit the log directly.
func (a *auditor) checkRate(ctx context.Context) error {
	who := auth.From(ctx)
	if who.Via == auth.ViaLocal {
		return nil
	}
	if wait := a.flood.changes.Take(who.Via+" "+who.Name, 1); wait > 0 {
		return &tooManyChanges{wait}
	}
	return nil
}

// detail returns a value for the audit log. It is logged in full unless the caller has exceeded its
// allowance.
func (a *auditor) detail(who auth.Caller, v json.RawMessage) json.RawMessage {
	if who.Via == auth.ViaLocal || len(v) == 0 || a.flood.detail.Take(who.Via+" "+who.Name, float64(len(v))) == 0 {
		return v
	}
	return json.RawMessage(`"(not kept: this caller has changed too much)"`)
}

// truncate truncates a text to the length that the audit log keeps.
func truncate(s string) string {
	if len(s) <= clipBytes {
		return s
	}
	return strings.ToValidUTF8(s[:clipBytes], "") + fmt.Sprintf("… (%d bytes)", len(s))
}
