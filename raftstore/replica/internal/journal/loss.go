package journal

import (
	"cmp"
	"encoding/binary"
	"errors"
	"io"
	"io/fs"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/target/crc32c"
)

// lossesFile is the file below Dir that records the losses of all groups.
const lossesFile = "losses"

// Cause says why a segment is removed. The values are part of the stored format.
type Cause uint8

// The causes of a removal. All but onTime create a Loss.
const (
	onTime             Cause = 0 // the rule does not keep the segment, or the node has left the group
	CauseSpace         Cause = 1
	CauseQuota         Cause = 2
	CauseDamage        Cause = 3
	CauseDeletion      Cause = 4 // the base was deleted by request
	CauseThinning      Cause = 5
	CauseExpiredVolume Cause = 6
)

var causeNames = []string{"rule", "space", "quota", "damage", "deletion", "thinning", "expired_volume"}

// String returns the name that the status has for the cause.
func (c Cause) String() string { return causeNames[c] }

// Loss sums up the segments of a group that were removed early for one cause. That of CauseSpace
// includes the points that were not recorded. It is kept until the rule would have removed all of
// them. Times are Unix nanoseconds.
type Loss struct {
	Cause       Cause
	Time        int64  // of the latest removal, on the system's clock
	From, Until int64  // the times of the first and last removed points; 0 if they are unknown
	Base        uint64 // of the newest removed segment
}

// removeLocked removes the matching segments of a group, records the loss, and releases their
// bases. Their files are deleted by a task.
func (j *Journal) removeLocked(h *history, cause Cause, matches func(*segment) bool) {
	var removed []*segment
	h.segments = slices.DeleteFunc(h.segments, func(seg *segment) bool {
		seg.removed = matches(seg)
		if seg.removed {
			removed = append(removed, seg)
		}
		return seg.removed
	})
	if len(removed) == 0 {
		return
	}

	// The loss is queued first, so that a crash does not hide it.
	if cause != onTime {
		j.recordLossLocked(h, cause, removed)
	}
	for _, seg := range removed {
		j.enqueueLocked(func() error { return j.removeFiles(seg) })
	}

	h.pin()
	h.group.Schedule()
}

func (j *Journal) recordLossLocked(h *history, cause Cause, removed []*segment) {
	loss := h.loss(cause)
	for _, seg := range removed {
		loss.extend(seg.base, seg.first, seg.last)
	}

	j.s.Opt.Logger.Warn("journal: a part is removed before its time",
		"group", h.group.ID(), "cause", cause, "segments", len(removed))
	j.announceLocked(loss)
}

// recordSkippedLocked adds a point that is not recorded for lack of space to the group's loss. Only
// the first point of a shortage is announced, and the loss is then saved once a minute.
func (j *Journal) recordSkippedLocked(h *history, e group.Entry) {
	loss := h.loss(CauseSpace)
	newMinute := e.Time/int64(time.Minute) > loss.Until/int64(time.Minute)
	loss.extend(e.Number-1, e.Time, e.Time)

	if !h.skipping || loss.Time == 0 {
		h.skipping = true
		j.s.Opt.Logger.Warn("journal: no points are recorded, because space is short", "group", h.group.ID())
		j.announceLocked(loss)
	} else if newMinute {
		j.queueSaveLocked()
	}
}

// endSkippingLocked announces the whole period of the points that a shortage has cost.
func (j *Journal) endSkippingLocked() {
	for _, h := range j.byGroup {
		i := slices.IndexFunc(h.losses, func(l Loss) bool { return l.Cause == CauseSpace })
		if h.skipping && i >= 0 {
			j.announceLocked(&h.losses[i])
		}
		h.skipping = false
	}
}

// loss returns the group's Loss for a cause, and adds it if there is none.
func (h *history) loss(cause Cause) *Loss {
	i := slices.IndexFunc(h.losses, func(l Loss) bool { return l.Cause == cause })
	if i < 0 {
		i = len(h.losses)
		h.losses = append(h.losses, Loss{Cause: cause})
	}
	return &h.losses[i]
}

// extend adds the points after base, whose times are from first to last, or 0 if they are unknown.
func (l *Loss) extend(base uint64, first, last int64) {
	if first != 0 {
		l.From = min(cmp.Or(l.From, first), first)
	}
	l.Until = max(l.Until, last)
	l.Base = max(l.Base, base)
}

// announceLocked gives a loss a new time, for which the daemons publish an event, and saves it.
func (j *Journal) announceLocked(loss *Loss) {
	loss.Time = max(time.Now().UnixNano(), loss.Time+1)
	j.queueSaveLocked()
}

// queueSaveLocked queues the saving of the losses.
func (j *Journal) queueSaveLocked() {
	j.unsaved = true
	j.enqueueLocked(j.saveLosses)
}

// forgetLossesLocked forgets the matching losses of a group.
func (j *Journal) forgetLossesLocked(h *history, matches func(Loss) bool) {
	if slices.ContainsFunc(h.losses, matches) {
		h.losses = slices.DeleteFunc(h.losses, matches)
		j.queueSaveLocked()
	}
}

// storedLoss is a record of lossesFile.
type storedLoss struct {
	Group ident.UUID
	Loss
}

func encodeLosses(losses []storedLoss) []byte {
	b, _ := binary.Append([]byte{recordVersion}, binary.LittleEndian, losses) // the type has a fixed size
	return binary.LittleEndian.AppendUint32(b, crc32c.Sum(b))
}

// decodeLosses returns ErrDamaged unless b is a result of encodeLosses.
func decodeLosses(b []byte) ([]storedLoss, error) {
	end := len(b) - 4
	if end < 1 || b[0] != recordVersion || crc32c.Sum(b[:end]) != binary.LittleEndian.Uint32(b[end:]) {
		return nil, ErrDamaged
	}

	losses := make([]storedLoss, (end-1)/binary.Size(storedLoss{}))
	n, err := binary.Decode(b[1:end], binary.LittleEndian, losses)
	unknownCause := slices.ContainsFunc(losses, func(l storedLoss) bool { return int(l.Cause) >= len(causeNames) })
	if err != nil || n != end-1 || unknownCause {
		return nil, ErrDamaged
	}
	return losses, nil
}

// saveLosses makes the losses durable if they have changed. It runs as a task. After an error, such
// as on a full disk, Expire queues it again.
func (j *Journal) saveLosses() error {
	var all []storedLoss
	j.mu.Lock()
	unsaved := j.unsaved
	j.unsaved = false
	for id, h := range j.byGroup {
		for _, loss := range h.losses {
			all = append(all, storedLoss{id.UUID, loss})
		}
	}
	j.mu.Unlock()

	if !unsaved {
		return nil
	}

	err := j.writeLosses(all)
	if err != nil {
		j.mu.Lock()
		j.unsaved = true
		j.mu.Unlock()
	}
	return err
}

func (j *Journal) writeLosses(all []storedLoss) error {
	fsys, path := j.s.Opt.FS, j.s.Path(Dir, lossesFile)
	if len(all) == 0 {
		return fsys.RemoveAll(path)
	}
	if err := durable.MkdirAll(fsys, j.s.Path(Dir)); err != nil {
		return err
	}
	return durable.WriteFile(fsys, path, path+".new", encodeLosses(all))
}

func (j *Journal) loadLosses() error {
	f, err := j.s.Opt.FS.Open(j.s.Path(Dir, lossesFile))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()

	b, err := io.ReadAll(f)
	if err != nil {
		return err
	}

	losses, err := decodeLosses(b)
	if err != nil {
		return err
	}

	for _, stored := range losses {
		g, err := j.groups.Get(ident.GroupID{UUID: stored.Group})
		if err != nil {
			return err
		}

		j.mu.Lock()
		h := j.historyLocked(g)
		h.losses = append(h.losses, stored.Loss)
		j.mu.Unlock()
	}

	return nil
}
