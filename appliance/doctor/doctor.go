package doctor

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/appliance/config"
)

// The levels of findings.
const (
	OK      = "ok"
	Note    = "note"
	Warning = "warning"
	Error   = "error"
)

// Finding is one result of a check.
type Finding struct {
	Check  string `json:"check"`
	Level  string `json:"level"`
	Text   string `json:"text"`
	Action string `json:"action,omitempty"` // what to do about it

	Service string `json:"service,omitempty"` // the systemd unit that was checked, if any
}

// Options configure Examine.
type Options struct {
	Config config.Config // the daemon's configuration; Data may be empty
	Peers  []string      // base URLs of admin ports whose clocks are compared
}

// Examine runs all checks. It returns the findings in the order of the checks, and within a check
// the most severe first.
func Examine(ctx context.Context, opt Options) []Finding {
	var r report
	r.kernel()
	r.processor(hasAESInstructions())
	r.limits()
	r.modules()
	r.ports(opt.Config)
	r.access(ctx, opt.Config)
	r.clock()

	for _, p := range opt.Peers {
		r.peer(ctx, p)
	}

	r.bucket(ctx, opt.Config)
	if opt.Config.Data == "" {
		r.add("disk", Note, "give --data DIR to check the disk, the certificates and the permissions", "no data directory is named")
		return r.sorted()
	}

	r.dataDirectory(ctx, opt.Config)
	return r.sorted()
}

func (r *report) dataDirectory(ctx context.Context, c config.Config) {
	r.disk(ctx, c.Data)
	r.space(measureSpace(ctx, c))
	r.certificates(c)
	r.permissions(c.Data)
	r.minimumRetention(ctx, c.Data)
}

// Worst returns the most severe level among the findings.
func Worst(all []Finding) string {
	worst := OK
	for _, f := range all {
		if severity(f.Level) > severity(worst) {
			worst = f.Level
		}
	}
	return worst
}

func severity(level string) int { return slices.Index([]string{OK, Note, Warning, Error}, level) }

// report gathers findings.
type report struct {
	order    []string
	findings []Finding
}

func (r *report) add(check, level, action, format string, args ...any) {
	if !slices.Contains(r.order, check) {
		r.order = append(r.order, check)
	}
	if level == OK {
		action = ""
	}

	r.findings = append(r.findings, Finding{
		Check:  check,
		Level:  level,
		Text:   fmt.Sprintf(format, args...),
		Action: action,
	})
}

func (r *report) sorted() []Finding {
	slices.SortStableFunc(r.findings, func(a, b Finding) int {
		return cmp.Or(cmp.Compare(slices.Index(r.order, a.Check), slices.Index(r.order, b.Check)), cmp.Compare(severity(b.Level), severity(a.Level)))
	})
	return r.findings
}
