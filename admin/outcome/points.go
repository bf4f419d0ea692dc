package outcome

import (
	"cmp"
	"net/url"
	"strings"

	"github.com/dustin/go-humanize/english"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// points describes the calls for snapshots, clones, retention and reverts.
func points() []describer {
	return []describer{
		call(calls.CreateSnapshot, func(_ calls.ToGroup[api.SnapshotCreate], s api.Snapshot) Outcome {
			return snapshot(s, "created")
		}),
		call(calls.NameSnapshot, func(_ calls.ToPoint[api.SnapshotName], s api.Snapshot) Outcome { return snapshot(s, "saved") }),
		call(calls.DeleteSnapshot, func(calls.OfPoint, calls.None) Outcome { return say(OK, "The point is deleted.") }),
		job(calls.AssembleSnapshot, func(s api.Snapshot) Outcome {
			return say(OK, "The recovery point of %s is stored.", api.TimeText(s.Time))
		}),
		job(calls.ExportSnapshot, func(e api.Exported) Outcome {
			return say(OK, "The image %s is written, and matches the point.", e.File)
		}),
		job(calls.Revert, reverted),

		call(calls.CreateMoment, func(_ calls.With[api.MomentCreate], m api.Moment) Outcome {
			out := say(OK, "Snapshot %s is committed in %s.", m.Name, english.Plural(len(m.Points), "group", ""))
			for _, s := range m.Points {
				out = out.but(unreadable(s)).link("Show the snapshot", snapshotPath(s))
			}
			return out
		}),
		call(calls.DeleteMoment, func(calls.OfPoint, calls.None) Outcome { return say(OK, "The snapshots are deleted.") }),

		call(calls.SetSchedule, func(_ calls.SetScheduleIn, s api.Schedule) Outcome {
			return say(OK, "Schedule %s creates its next snapshot at %s.", s.Name, api.TimeText(s.Next)).but(s.Error)
		}),
		call(calls.DeleteSchedule, func(in calls.OfSchedule, _ calls.None) Outcome {
			return say(OK, "Schedule %s has ended. Its snapshots stay until they expire.", in.Schedule)
		}),

		call(calls.CreateClone, func(_ calls.With[api.CloneCreate], c api.Clone) Outcome {
			return say(OK, "Clone %s is created.", c.Name).but(c.Error).link("Show the clone", pagePath("clones", c.Name))
		}),
		call(calls.DeleteClone, func(in calls.DeleteCloneIn, _ calls.None) Outcome {
			return say(OK, "Clone %s is deleted.", in.Clone)
		}),

		call(calls.SetRetention, func(_ calls.ToGroup[api.RetentionSet], p api.RetentionPlan) Outcome {
			return ruleSet(p.Retention, len(p.Drops)+p.Unlisted, p.JournalRemoved).but(p.JournalNote())
		}),
		call(calls.SetDefaults, func(_ calls.With[api.DefaultsSet], d api.Defaults) Outcome {
			return ruleSet(d.Retention, int(d.Drops), d.JournalRemoved)
		}),
		setting(calls.SetQuota, quotaSet),
		call(calls.SetLock, lockSet),
	}
}

func snapshot(s api.Snapshot, verb string) Outcome {
	out := say(OK, "Snapshot %s is %s.", s.Name, verb)
	if s.Expires.IsZero() {
		out = out.and("It is kept until you delete it.")
	} else {
		out = out.and("It expires at %s.", api.TimeText(s.Expires))
	}
	if s.Name == api.LatestPoint {
		out = out.but("in commands, " + s.Name + " now means this snapshot instead of the newest point")
	}
	return out.but(unreadable(s)).link("Show the snapshot", snapshotPath(s))
}

func snapshotPath(s api.Snapshot) string {
	return pagePath("groups", cmp.Or(s.GroupID, s.Group), "points", s.Name)
}

// unreadable says why a point may not return the right data, or returns "".
func unreadable(s api.Snapshot) string {
	switch {
	case s.Lost, s.Stalled:
		return "no node has stored it, so it cannot be read"
	case s.Damaged:
		return "some of its blocks are damaged"
	case s.Suspect:
		return "it may differ from the protected machine"
	}
	return ""
}

func reverted(r api.Revert) Outcome {
	var names []string
	for _, v := range r.Volumes {
		names = append(names, v.Name)
	}

	out := say(OK, "Reverted %s to %s.", english.WordSeries(names, "and"), api.TimeText(r.To.Time))
	if r.Before == "" {
		out = out.and("The previous content was not kept, so this revert cannot be undone.")
	} else {
		query := url.Values{"point": {r.Before}}
		if len(names) == 1 {
			query.Set("volume", names[0])
		}
		restorePage := pagePath("groups", cmp.Or(r.To.GroupID, r.To.Group), "restore") + "?" + query.Encode()
		out = out.and("To undo it, revert to snapshot %s.", r.Before).link("Select that snapshot", restorePage)
	}

	if len(r.Discarded) > 0 {
		out = out.but("these snapshots had not been sent, and are lost: " + strings.Join(r.Discarded, ", "))
	}
	if r.Uncommitted {
		out = out.but("the provider and the standby disks do not have the revert yet")
	}
	return out.but(r.Warnings...)
}

func ruleSet(rule api.Retention, drops int, journal api.JournalPart) Outcome {
	out := say(OK, "The rule is set, and keeps %s.", rule.Text())
	if drops > 0 {
		out = out.and("It deletes %s now.", english.Plural(drops, "recovery point", ""))
	}
	if !journal.IsZero() {
		out = out.and("It removes %s.", journal.Text())
	}
	return out
}

func quotaSet(_ calls.ToGroup[api.QuotaSet], q api.Quota) Outcome {
	if q.Bytes == 0 {
		return say(OK, "There is no quota now.")
	}

	out := say(OK, "The quota is %s.", size(q.Bytes))
	if q.Full || q.Held >= q.Bytes {
		return out.but("the points already use " + size(q.Held) + ", so replication pauses")
	}
	return out
}

func lockSet(in calls.ToGroup[api.LockSet], l api.Lock) Outcome {
	if in.Body.DryRun {
		return say(Unchanged, "This was only an estimate, and nothing was changed.").but(l.Refusal)
	}

	out := say(OK, "The lock of %s is set.", english.Plural(int(l.Days), "day", ""))
	if l.Room != nil && l.QuotaBytes < l.Room.AdvisedBytes {
		return out.but("the quota may not last; " + size(l.Room.AdvisedBytes) + " are advised")
	}
	return out
}
