package raftstore

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/peer"
	"github.com/weirstor/weir/raftstore/replica"
)

// reporter tells the leader, and who asks for the status, what this node stores. It guards since when wire packs are strays.
type reporter struct {
	raft     *consensus.Server
	store    *store
	contacts *contact.Book
	log      *slog.Logger
	orphans  *orphanTracker

	dataDir      string
	reserveBytes int64
	orphanAge    time.Duration
	keepLastSet  bool
}

// report is what this node tells the leader, or itself.
func (rp *reporter) report() *peer.ReportReply {
	used := rp.store.StoreUsage()
	index, _ := rp.raft.Applied()
	r := &peer.ReportReply{AppliedIndex: index, Packs: uint64(used.WirePacks + used.Packs), PackBytes: uint64(used.WirePackBytes + used.PackBytes),
		Level: members.Level, WireFormat: members.FormatMax, KeepLastSet: rp.keepLastSet}
	r.DiskBytes, r.FreeBytes = diskSpace(rp.dataDir)
	for _, id := range rp.orphanPacks() {
		r.Strays = append(r.Strays, id[:])
	}
	rp.reportObjects(r)
	rp.reportFaults(r)
	r.Calls, r.ListenedMs = members.FromCalls(rp.contacts.Calls()), proto.Int64(rp.contacts.Listened().Milliseconds())
	pins := make(map[ident.GroupID][]uint64)
	for _, d := range rp.store.copies.Disks() {
		if d.Number > 0 {
			pins[d.Spec.Group] = append(pins[d.Spec.Group], d.Number)
		}
	}
	for _, g := range rp.store.followed() {
		m := &peer.GroupReport{Group: g.UUID[:], Verified: rp.store.verified(g), Pinned: pins[g], Held: rp.store.storedBytes(g)}
		if c, ok := rp.store.copies.(catchingUp); ok {
			addLack(m, c.Lack(g))
		}
		r.Groups = append(r.Groups, m)
	}
	return r
}

// catchingUp is what copies offer that take points from other replicas.
type catchingUp interface {
	Lack(ident.GroupID) replica.Lack
}

var _ catchingUp = localCopies{}

// reportedErrorMax bounds the characters of a group's error: a report has to fit one message.
const reportedErrorMax = 500

func addLack(m *peer.GroupReport, l replica.Lack) {
	m.Pinned, m.Behind = append(m.Pinned, l.Needs...), uint64(l.Behind)
	if l.Err != nil {
		m.Error = fmt.Sprintf("%.*s", reportedErrorMax, strings.ReplaceAll(strings.ToValidUTF8(l.Err.Error(), "?"), "\n", "; "))
	}
	for _, gap := range l.Gaps {
		m.Gaps = append(m.Gaps, &peer.Gap{First: gap.First, Last: gap.Last})
	}
}

// Report implements peer.PeerServer.
func (rp *reporter) Report(_ context.Context, r *peer.ReportRequest) (*peer.ReportReply, error) {
	rp.contacts.Merge(members.ToCalls(r.GetCalls()))
	return rp.report(), nil
}

// reportFaults adds what keeps this node from storing points to a report that has the room on its disk.
func (rp *reporter) reportFaults(r *peer.ReportReply) {
	// Packs are refused that would reach into the reserve, so a disk that Weir has filled stops a little short of it.
	reserve := uint64(max(rp.reserveBytes, 0))
	r.Full = r.DiskBytes > 0 && r.FreeBytes <= reserve+reserve/16
	if err := rp.store.BucketErr(); err != nil {
		r.BucketError, r.BucketAdvice = strings.ToValidUTF8(err.Error(), "?"), BucketAdvice(err)
	}
}

// BucketAdvice says what to do about an error of BucketErr.
func BucketAdvice(err error) string {
	const meanwhile = "; it is tried again by itself, and content waits on the nodes"
	switch {
	case bucket.ClockRefused(err):
		return "set the clock of the node, or that of the S3 server (chrony, systemd-timesyncd)" + meanwhile
	case errors.Is(err, errOtherBucket), errors.Is(err, bucket.ErrNoBucket):
		return "correct s3.url, or bring the bucket back; only if it is lost for good, make an empty one, stop all nodes, and run on one of them: " +
			"weir provider recover --force --config FILE"
	case errors.Is(err, errUnknownGroups):
		return "stop all nodes, and run on one of them: weir provider recover --force --config FILE"
	case errors.Is(err, errNoIdentity), errors.Is(err, keys.ErrKey):
		return "give all nodes the same s3 and encryption settings, and restart them one after the other"
	case errors.Is(err, bucket.ErrRefused):
		return "give the node keys that may read, write, list and delete in the bucket, and restart it; weir doctor --config FILE tries them"
	}
	return "look at the S3 server and at the network" + meanwhile
}

// reportObjects adds to a report which objects nothing here refers to.
func (rp *reporter) reportObjects(r *peer.ReportReply) {
	c, ok := rp.store.copies.(bucketCopies)
	if !ok || rp.store.bucket == nil {
		return
	}
	follows := map[ident.GroupID]bool{}
	for _, g := range rp.store.followed() {
		follows[g] = true
	}
	u, err := c.ObjectUse(func(g ident.GroupID) bool { return follows[g] }, members.ObjectsPerReport)
	if err != nil {
		rp.log.Error("use of objects of the bucket", "err", err)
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
