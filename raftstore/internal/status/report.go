package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/internal/convert"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
)

// ReporterOptions configure a Reporter.
type ReporterOptions struct {
	DataDir      string
	ReserveBytes int64         // space of the file system that packs leave free
	OrphanAge    time.Duration // how long a wire pack must be unreferenced before it is reported; default 1 h
	KeepLastSet  bool          // the node's configuration sets the number of points to keep

	Damages func() []*rpc.Damage // returns the ranges that the node's last scrub could not repair
}

// Reporter reports what this node stores, to the leader and to nodes that build a status. It also
// tracks orphaned wire packs.
type Reporter struct {
	raft     *consensus.Server
	store    *store.Store
	contacts *contact.Tracker
	log      *slog.Logger
	orphans  *orphanTracker
	opt      ReporterOptions
	lost     atomic.Pointer[map[ident.GroupID]lostRanges] // from WatchLost; never modified
}

// NewReporter returns a Reporter. st must be open before the first report.
func NewReporter(raft *consensus.Server, st *store.Store, contacts *contact.Tracker, opt ReporterOptions, log *slog.Logger) *Reporter {
	return &Reporter{raft: raft, contacts: contacts, opt: opt, log: log, store: st, orphans: newOrphanTracker()}
}

// Local returns this node's report. If only is not zero, the report has just what the status of that
// group needs, and its cost does not depend on the other groups.
func (rp *Reporter) Local(only ident.GroupID) *peer.ReportReply {
	used := rp.store.Usage()
	index, _ := rp.raft.Applied()
	r := &peer.ReportReply{
		AppliedIndex: index,
		Packs:        uint64(used.WirePacks + used.Packs),
		PackBytes:    uint64(used.WirePackBytes + used.PackBytes),
		Level:        members.Level,
		WireFormat:   members.FormatMax,
		KeepLastSet:  rp.opt.KeepLastSet,
	}

	r.DiskBytes, r.FreeBytes = store.DiskSpace(rp.opt.DataDir)
	rp.reportFaults(r)
	r.Calls, r.ListenedMs = members.FromCalls(rp.contacts.Calls()), proto.Int64(rp.contacts.ListeningTime().Milliseconds())

	// The leader needs the unused packs and the pins, to decide what may be deleted.
	var pins map[ident.GroupID][]uint64
	if only.IsZero() {
		for _, id := range rp.orphanPacks() {
			r.Strays = append(r.Strays, id[:])
		}
		rp.reportObjects(r)
		pins = rp.diskPins()
	}

	damaged := damagedEnds(rp.opt.Damages())
	for _, g := range rp.store.LocalGroups() {
		if !only.IsZero() && g != only {
			continue
		}

		m := &peer.GroupReport{
			Group:    g.UUID[:],
			Verified: rp.store.Verified(g),
			Pinned:   pins[g],
			Held:     rp.store.StoredBytes(g),
			Damaged:  damaged[g],
		}

		m.Lost = rp.lostOf(g).encoded
		addJournal(m, rp.raft.Name(), rp.store.Copies.JournalUsage(g))
		missing := rp.store.Copies.MissingPoints(g)
		addLack(m, missing)

		if missing.Stalled != nil && errors.Is(missing.Stalled.Err, storepack.ErrFull) { // a large point fails while space is still free
			r.Full = true
		}

		r.Groups = append(r.Groups, m)
	}

	return r
}

// diskPins returns, for each group, the numbers of the points that this node's standby disks hold.
func (rp *Reporter) diskPins() map[ident.GroupID][]uint64 {
	pins := make(map[ident.GroupID][]uint64)
	for _, d := range rp.store.Copies.Disks() {
		if d.Number > 0 {
			pins[d.Spec.Group] = append(pins[d.Spec.Group], d.Number)
		}
	}
	return pins
}

// reportedErrorMax limits the length of a group's error in characters, because a report must fit in
// one message.
const reportedErrorMax = 500

func addLack(m *peer.GroupReport, l replica.MissingPoints) {
	m.Pinned, m.Behind = append(m.Pinned, l.Needs...), uint64(l.Behind)
	if l.Err != nil {
		m.Error = reportedError(l.Err)
	}
	if m.WaitingMs = l.Waiting.Milliseconds(); l.Stuck != nil {
		m.Stuck = encodeStuck(l.Stuck)
	}
	if l.Stalled != nil {
		m.Stalled = encodeStuck(l.Stalled)
	}

	for _, r := range l.Poisoned {
		m.Damaged = append(m.Damaged, &peer.Gap{First: uint64(r.First), Last: uint64(r.Last)})
	}

	for _, gap := range l.Gaps {
		m.Gaps = append(m.Gaps, &peer.Gap{First: gap.First, Last: gap.Last})
	}
}

func reportedError(err error) string {
	return fmt.Sprintf("%.*s", reportedErrorMax, strings.ReplaceAll(strings.ToValidUTF8(err.Error(), "?"), "\n", "; "))
}

func encodeStuck(s *replica.Stuck) []byte {
	m := &rpc.Stuck{Known: s.Known, Reason: reportedError(s.Err), Full: errors.Is(s.Err, errkind.Full)}
	if p := s.Base; p != nil {
		m.Base, m.Number, m.Time, m.Volumes = rpc.FromPoint(p.Point.Point), p.Number, p.Decoded.Time, convert.FromAllVolumes(p.Decoded.Volumes)
	}
	b, _ := proto.Marshal(m) // fails only for a string that is not UTF-8
	return b
}

// damagedEnds returns, for each group, the distinct ranges of ends of the points that contain
// damage.
func damagedEnds(damages []*rpc.Damage) map[ident.GroupID][]*peer.Gap {
	out := map[ident.GroupID][]*peer.Gap{}
	for _, d := range damages {
		g, err := rpc.ToGroup(d.GetGroup())
		if err != nil || len(d.GetEnds()) == 0 {
			continue
		}
		ends := &peer.Gap{First: slices.Min(d.GetEnds()), Last: slices.Max(d.GetEnds())}
		if !slices.ContainsFunc(out[g], func(o *peer.Gap) bool { return o.First <= ends.First && ends.Last <= o.Last }) {
			out[g] = append(out[g], ends)
		}
	}

	return out
}

// Report implements peer.PeerServer.
func (rp *Reporter) Report(_ context.Context, r *peer.ReportRequest) (*peer.ReportReply, error) {
	rp.contacts.Merge(members.ToCalls(r.GetCalls()))
	only, _ := rpc.ToGroup(r.GetOnly()) // without a valid ID, the report is complete
	return rp.Local(only), nil
}

// reportFaults adds the problems that keep this node from storing points. r must already hold the
// disk's size and free space.
func (rp *Reporter) reportFaults(r *peer.ReportReply) {
	// Packs that would use the reserve are refused, so a disk that Weir has filled stops up to one
	// pack short of it.
	reserve := uint64(max(rp.opt.ReserveBytes, 0))
	margin := max(reserve/16, min(pack.MaxBytes, reserve))
	r.Full = r.DiskBytes > 0 && r.FreeBytes <= reserve+margin
	if err := rp.store.BucketErr(); err != nil {
		r.BucketError, r.BucketAdvice = strings.ToValidUTF8(err.Error(), "?"), cloud.Advice(err)
	}
}

// reportObjects adds which objects of the bucket this node no longer references, and which
// condemned ones it still needs.
func (rp *Reporter) reportObjects(r *peer.ReportReply) {
	if !rp.store.HasBucket() {
		return
	}

	follows := map[ident.GroupID]bool{}
	for _, g := range rp.store.LocalGroups() {
		follows[g] = true
	}

	u, err := rp.store.Copies.ObjectUse(func(g ident.GroupID) bool { return follows[g] }, members.ObjectsPerReport)
	if err != nil {
		rp.log.Error("cannot determine which objects in the bucket are in use", "err", err)
		return
	}

	r.DeadObjects, r.ConfirmedObjects, r.NeededObjects = numbers(u.Dead), numbers(u.Confirmed), numbers(u.Needed)
}

func numbers(packs []uint32) []uint32 {
	out := make([]uint32, len(packs))
	for i, no := range packs {
		out[i] = no &^ storepack.Shared
	}
	return out
}

const (
	// packOrphanAge is how long an unreferenced pack is kept, because a gateway may be about to
	// commit it.
	packOrphanAge = time.Hour

	// On a slow link, the packs of one epoch can arrive for days. An upload counts as long once a pack
	// has waited for 1/longUploadDivisor of the age. While its packs keep arriving, all packs are kept
	// longUploadAges times as long. A gateway that takes longer is asked to send them again.
	longUploadDivisor = 60
	longUploadAges    = 7 * 24
)

// orphanTracker finds wire packs that no point references: they were never committed, or their
// deletion was skipped. It is safe for concurrent use.
type orphanTracker struct {
	mu   sync.Mutex
	seen map[pack.ID]time.Time // unreferenced packs, and when each was first seen unreferenced
}

func newOrphanTracker() *orphanTracker { return &orphanTracker{seen: make(map[pack.ID]time.Time)} }

// find returns up to limit packs that have been unreferenced for at least age, unless they may belong
// to a long upload.
func (s *orphanTracker) find(have []pack.Ref, needed func(pack.ID) bool, now time.Time, age time.Duration, limit int) []pack.ID {
	s.mu.Lock()
	defer s.mu.Unlock()

	next := make(map[pack.ID]time.Time)
	uploading := false
	for _, ref := range have {
		if needed(ref.ID) {
			continue
		}
		since, known := s.seen[ref.ID]
		if !known {
			since = now
		}
		next[ref.ID] = since

		waited := now.Sub(since)
		if waited > age/longUploadDivisor && waited < age {
			uploading = true
		}
	}

	s.seen = next
	if uploading {
		age *= longUploadAges
	}

	var old []pack.ID
	for _, ref := range have {
		if since, unreferenced := next[ref.ID]; unreferenced && now.Sub(since) >= age && len(old) < limit {
			old = append(old, ref.ID)
		}
	}
	return old
}

// orphanPacks lists this node's orphaned wire packs for the leader.
func (rp *Reporter) orphanPacks() []pack.ID {
	var old []pack.ID
	have := rp.store.Packs.List()
	rp.raft.Read(func(st *meta.State) {
		old = rp.orphans.find(have, st.Packs.Referenced, time.Now(), cmp.Or(rp.opt.OrphanAge, packOrphanAge), members.OrphansPerReport)
	})
	return old
}
