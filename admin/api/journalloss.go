package api

import (
	"cmp"
	"fmt"
	"time"

	"github.com/dustin/go-humanize"
)

// JournalPart is a part of a group's journal that an action removes. The zero value means none.
type JournalPart struct {
	From  time.Time `json:"from,omitzero" doc:"time of its first point; absent: nothing is removed"`
	Until time.Time `json:"until,omitzero" doc:"time of its last point"`
	Bytes int64     `json:"bytes,omitempty" doc:"its size at the node that has the most, with the points that only the journal keeps"`
}

// IsZero reports whether there is no such part.
func (p JournalPart) IsZero() bool { return p.From.IsZero() }

// Text describes the part, beginning with "the journal".
func (p JournalPart) Text() string {
	return fmt.Sprintf("the journal between %s and %s (%s)",
		TimeText(p.From), TimeText(p.Until), humanize.IBytes(uint64(p.Bytes)))
}

// The causes of a JournalLoss.
const (
	LossSpace         = "space"
	LossQuota         = "quota"
	LossDamage        = "damage"
	LossDeletion      = "deletion"
	LossThinning      = "thinning"
	LossExpiredVolume = "expired_volume"
)

var lossReasons = map[string]string{
	LossSpace:         "the node was short of space",
	LossQuota:         "the group was close to its quota",
	LossDamage:        "its files were damaged",
	LossDeletion:      "the recovery point at its start was deleted",
	LossThinning:      "the group was thinned",
	LossExpiredVolume: "a deleted volume has expired",
}

// JournalLoss sums up the parts of a group's journal that a node has removed for one cause,
// although the retention rule would keep them.
type JournalLoss struct {
	Node  string    `json:"node"`
	Cause string    `json:"cause" doc:"space, quota, damage, deletion or thinning"`
	Time  time.Time `json:"time" doc:"of the latest removal"`
	From  time.Time `json:"from,omitzero" doc:"time of the first removed point; absent: unknown"`
	Until time.Time `json:"until,omitzero" doc:"time of the last removed point"`
}

// Text says in one sentence what was removed from the journal of the named group, and why.
func (l JournalLoss) Text(group string) string {
	period := ""
	if !l.From.IsZero() {
		period = fmt.Sprintf(" between %s and %s", TimeText(l.From), TimeText(l.Until))
	}

	did := "removed"
	if l.Cause == LossSpace {
		did = "removed or not recorded"
	}

	return fmt.Sprintf("node %s has %s a part of the journal of group %s%s, because %s",
		l.Node, did, group, period, cmp.Or(lossReasons[l.Cause], l.Cause))
}
