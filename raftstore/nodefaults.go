package raftstore

import (
	"errors"
	"strings"

	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/peer"
)

// reportFaults adds what keeps this node from storing points to a report that has the room on its disk.
func (n *Node) reportFaults(r *peer.ReportReply) {
	// Packs are refused that would reach into the reserve, so a disk that Weir has filled stops a little short of it.
	reserve := uint64(max(n.opt.ReserveBytes, 0))
	r.Full = r.DiskBytes > 0 && r.FreeBytes <= reserve+reserve/16
	if err := n.BucketErr(); err != nil {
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
	case errors.Is(err, errForgotten):
		return "stop all nodes, and run on one of them: weir provider recover --force --config FILE"
	case errors.Is(err, errUnnamed), errors.Is(err, keys.ErrKey):
		return "give all nodes the same s3 and encryption settings, and restart them one after the other"
	case errors.Is(err, bucket.ErrRefused):
		return "give the node keys that may read, write, list and delete in the bucket, and restart it; weir doctor --config FILE tries them"
	}
	return "look at the S3 server and at the network" + meanwhile
}
