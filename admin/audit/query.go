package audit

import (
	"bytes"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Filter selects entries. An empty field matches everything.
type Filter struct {
	Who, Action string
	Target      string // a substring of the target
	Since       time.Time
	Until       time.Time
	Failed      bool   // only entries that were refused, failed or have no outcome
	Before      uint64 // only entries with a smaller number; 0 starts at the newest
}

func (f Filter) matches(e *api.AuditEntry) bool {
	return (f.Who == "" || e.Who == f.Who) && (f.Action == "" || e.Action == f.Action) && strings.Contains(e.Target, f.Target) &&
		(f.Since.IsZero() || !e.Time.Before(f.Since)) && (f.Until.IsZero() || e.Time.Before(f.Until)) &&
		(!f.Failed || e.Status == 0 || e.Status >= 400) && (f.Before == 0 || e.Seq < f.Before)
}

// Query returns at most limit entries, newest first. more reports that older entries match, and
// damaged counts the unreadable lines that were skipped.
func (l *Log) Query(f Filter, limit int) (out []api.AuditEntry, more bool, damaged int, err error) {
	list, newest, size := l.extent()
	ends := make(map[uint64]*end)
	for i := len(list) - 1; i >= 0; i-- {
		b, err := os.ReadFile(l.path(list[i]))
		if os.IsNotExist(err) {
			break // removed in the meantime
		}
		if err != nil {
			return nil, false, damaged, fmt.Errorf("audit log: %w", err)
		}
		if list[i] == newest && int64(len(b)) > size {
			b = b[:size] // the rest is still being written
		}

		lines := bytes.Split(bytes.TrimSuffix(b, []byte("\n")), []byte("\n"))
		for _, text := range slices.Backward(lines) {
			x, ok := parse(text)
			switch {
			case !ok && len(text) > 0:
				damaged++
			case !ok:
			case x.End != nil:
				ends[x.Seq] = x.End
			default:
				e := complete(x.Begin, ends)
				if !f.matches(e) {
					continue
				}
				if len(out) == limit {
					return out, true, damaged, nil
				}
				out = append(out, *e)
			}
		}
	}

	return out, false, damaged, nil
}

// complete gives an entry its outcome.
func complete(e *api.AuditEntry, ends map[uint64]*end) *api.AuditEntry {
	if x := ends[e.Seq]; x != nil {
		e.Status, e.Problem, e.After, e.Ended = x.Status, x.Problem, x.After, x.Time
		delete(ends, e.Seq)
	}
	return e
}

// extent returns the segments and the size of the newest one.
func (l *Log) extent() (list []uint64, newest uint64, size int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	list = slices.Clone(l.mu.segments)
	return list, list[len(list)-1], l.mu.size
}
