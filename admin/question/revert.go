package question

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// Revert asks before a revert. preview is the result of its dry run.
func Revert(in api.RevertRequest, preview api.Revert) *Question {
	to := cmp.Or(preview.To.Name, "the point") + " of " + api.TimeText(preview.To.Time)
	return &Question{"Revert to " + to + "?", append(RevertEffects(in, preview), preview.Warnings...)}
}

// RevertEffects lists what a revert has done to the data, or what its dry run would do.
func RevertEffects(in api.RevertRequest, v api.Revert) (effects []string) {
	add := func(format string, args ...any) { effects = append(effects, fmt.Sprintf(format, args...)) }

	differ := "written"
	if v.DryRun {
		differ = "differ"
	}

	// A dry run compares two recovery points. Even a few unsent bytes can discard a whole volume.
	hasUnsent := v.Backlog != nil && (v.Backlog.Bytes > 0 || v.Backlog.Overflow)
	if v.DryRun && hasUnsent {
		differ += ", plus whatever the unsent writes have changed"
	}

	for _, x := range v.Volumes {
		add("%s: %s %s", x.Name, size(x.Bytes), differ)
		if x.Deleted {
			add("%s was deleted: it is created again, with its access rules and without a standby disk", x.Name)
		}
	}
	if len(v.Others) > 0 {
		add("not reverted: %s", strings.Join(v.Others, ", "))
	}

	if backlog := v.Backlog; v.DryRun && backlog != nil {
		add("unsent writes of the group: %s", unsentText(backlog))
		if backlog.Quota.Bytes > 0 {
			add("quota: %s of %s used", size(backlog.Quota.Held), size(backlog.Quota.Bytes))
		}
	}

	// A saved VM has logged out, so the gateway cannot refuse it.
	if v.DryRun {
		add("VMs that were saved or hibernated with these volumes must not be resumed")
	}
	if in.DiscardUnsent {
		add("the present state is not kept, so there is no undo; unsent writes to these volumes are lost")
	}
	if len(v.Discarded) > 0 {
		add("unsent snapshots to be discarded: %s", strings.Join(v.Discarded, ", "))
	}
	return effects
}

func unsentText(b *api.RevertBacklog) string {
	text := size(b.Bytes)
	if took := time.Duration(b.Seconds) * time.Second; took > 0 {
		text += fmt.Sprintf(", about %s to send", took)
	}
	if b.Overflow {
		return "more than " + text
	}
	return text
}

func size(bytes int64) string { return humanize.IBytes(uint64(max(bytes, 0))) }
