package protectservice

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/intercept/ident"
)

const checksName = "checks.json"

// Limits of the period within which every block is compared with the machine.
const (
	periodDefault = 7 * 24 * time.Hour
	periodMin     = time.Second
	periodMax     = 366 * 24 * time.Hour
)

// checkRecord is the content of checks.json, which docs/dev/formats/rounds.md specifies. It is
// separate from the record, because the partner in a pair may be of a release that refuses unknown
// fields there. Its slices are replaced, never modified.
type checkRecord struct {
	Period      float64             `json:"compare_every_seconds,omitempty"`
	PausedUntil time.Time           `json:"paused_until,omitzero"`
	Coverage    []coverage          `json:"coverage,omitempty"`
	Suspect     []api.SuspectPoints `json:"suspect,omitempty"`
	Verified    bool                `json:"verified,omitempty"` // a verification has succeeded since the newest of Suspect
	Unverified  []unverifiedDisk    `json:"unverified,omitempty"`
}

func (c *checkRecord) period() time.Duration { return cmp.Or(seconds(c.Period), periodDefault) }

// coverageOf returns false if some part of the volume was never compared.
func (c *checkRecord) coverageOf(volume ident.UUID, size int64) (coverage, bool) {
	for _, have := range c.Coverage {
		if have.Volume == volume && have.size() == size {
			return have, true
		}
	}
	return coverage{}, false
}

// compared returns the time since which every block of the disks was compared, or zero.
func (c *checkRecord) compared(disks []diskRecord) (oldest time.Time) {
	for _, d := range disks {
		switch have, ok := c.coverageOf(d.Volume, d.Size); {
		case d.Removed:
		case !ok || have.Spans[0].At.IsZero():
			return time.Time{}
		case oldest.IsZero() || have.Spans[0].At.Before(oldest):
			oldest = have.Spans[0].At
		}
	}
	return oldest
}

// newestSuspect returns the zero value if no check has found a difference.
func (c *checkRecord) newestSuspect() api.SuspectPoints {
	if len(c.Suspect) == 0 {
		return api.SuspectPoints{}
	}
	return c.Suspect[len(c.Suspect)-1]
}

func checksFile(dir string) recordfile.File { return recordfile.File(filepath.Join(dir, checksName)) }

// loadChecks reads the check record. Without one, the next round checks everything.
func (m *machine) loadChecks() {
	file, c := checksFile(m.home.dir), new(checkRecord)
	object, err := file.Load(m.home.files, m.home.reportRepair)
	if err == nil {
		err = file.Decode(object, c)
	}

	if err == nil {
		m.checks.Store(c)
		m.checksStored = true
	} else if !errors.Is(err, os.ErrNotExist) {
		m.sys.Event("warning", "machine.checks_lost", fmt.Sprintf("the record of the comparisons of machine %s cannot be read: %v. The next round compares "+
			"everything. Suspect points are no longer marked, and the period of the comparison is back at its default", m.name, err))
	}
}

// changeChecksLocked applies fn to a copy of the check record. The change takes effect even if it
// cannot be stored, and no round then begins until it is stored. changing must be locked.
func (m *machine) changeChecksLocked(fn func(*checkRecord)) error {
	c := *m.checks.Load()
	fn(&c)
	m.checks.Store(&c)
	m.checksStored = false
	return m.storeChecksLocked()
}

func (m *machine) storeChecksLocked() error {
	if m.checksStored {
		return nil
	}
	if err := checksFile(m.home.dir).Write(m.home.files, m.checks.Load()); err != nil {
		return fmt.Errorf("storing the comparisons of machine %s: %w", m.name, err)
	}
	m.checksStored = true
	return nil
}
