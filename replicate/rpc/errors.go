package rpc

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/target/release"
)

// Errors with which a provider refuses a call. They keep their identity across the wire: the server
// converts them with ToStatus, and the client restores them with FromStatus, together with the
// server's text.
var (
	ErrNotLeader         = errkind.Unavailable.Errorf("this node does not lead the cluster")
	ErrStaleTerm         = errors.New("another gateway session has taken over the group")
	ErrOwned             = errkind.Conflict.Errorf("the group belongs to another gateway; take it over explicitly")
	ErrForeign           = errors.New("the gateway belongs to another cluster")
	ErrNotHead           = errors.New("the commit does not build on the head")
	ErrFork              = errors.New("another commit with the same end exists")
	ErrHistory           = errors.New("the cluster's head is not in the gateway's history")
	ErrOtherGroup        = errors.New("the cluster holds another group of this gateway and name")
	ErrForgotten         = errors.New("the cluster went back to before this gateway took over the group")
	ErrMissing           = errors.New("a pack is not on a quorum of replicas; send it again")
	ErrNoQuorum          = errkind.Unavailable.Errorf("too few replicas are reachable")
	ErrUnknown           = errkind.NotFound.Errorf("no such object")
	ErrInUse             = errkind.Conflict.Errorf("in use")
	ErrExists            = errkind.Conflict.Errorf("exists already")
	ErrBadRequest        = errkind.Invalid.Errorf("bad request")
	ErrDamaged           = errkind.Damaged.Errorf("stored data is damaged")
	ErrLost              = errkind.Damaged.Errorf("the recovery point is lost")
	ErrStalled           = errkind.Unavailable.Errorf("the recovery point cannot be read at present")
	ErrFull              = errkind.Full.Errorf("no space left on the provider")
	ErrQuota             = errors.New("the group is at its quota")
	ErrNotIngested       = errkind.NotHere.Errorf("this node does not hold the point yet")
	ErrBucketUnavailable = errors.New("the content is in the bucket, which cannot be used now")
	ErrToken             = errkind.Unauthorized.Errorf("the token is not accepted")
	ErrOutvoted          = errkind.Conflict.Errorf("the other gateway of the pair has taken over")
	ErrTooOld            = errkind.Conflict.Errorf("a node of the cluster is too old for it; update that node first")
)

// ErrAtLimit is an ErrFull whose cause is a limit that the error's text names, and not a full disk.
// It is sent as an ErrFull with the metadata limitKey.
var ErrAtLimit = fmt.Errorf("%w", ErrFull)

const (
	errorDomain = "weir"
	limitKey    = "limit"
)

// reasons ties each sentinel to its name on the wire.
var reasons = []struct {
	err    error
	reason string
	code   codes.Code
}{
	{ErrNotLeader, "NOT_LEADER", codes.Unavailable},
	{ErrStaleTerm, "STALE_TERM", codes.FailedPrecondition},
	{ErrOwned, "OWNED", codes.FailedPrecondition},
	{ErrForeign, "FOREIGN_CLUSTER", codes.FailedPrecondition},
	{ErrNotHead, "NOT_HEAD", codes.FailedPrecondition},
	{ErrFork, "FORK", codes.FailedPrecondition},
	{ErrHistory, "HISTORY", codes.FailedPrecondition},
	{ErrOtherGroup, "OTHER_GROUP", codes.FailedPrecondition},
	{ErrForgotten, "FORGOTTEN", codes.FailedPrecondition},
	{ErrMissing, "MISSING_PACK", codes.FailedPrecondition},
	{ErrNoQuorum, "NO_QUORUM", codes.Unavailable},
	{ErrUnknown, "UNKNOWN", codes.NotFound},
	{ErrInUse, "IN_USE", codes.FailedPrecondition},
	{ErrExists, "EXISTS", codes.AlreadyExists},
	{ErrBadRequest, "BAD_REQUEST", codes.InvalidArgument},
	{ErrLost, "LOST", codes.DataLoss},
	{ErrStalled, "STALLED", codes.FailedPrecondition},
	{ErrDamaged, "DAMAGED", codes.DataLoss},
	{ErrFull, "FULL", codes.ResourceExhausted},
	{ErrQuota, "QUOTA", codes.ResourceExhausted},
	{ErrNotIngested, "NOT_INGESTED", codes.Unavailable},
	{ErrBucketUnavailable, "BUCKET_AWAY", codes.Aborted},
	{ErrToken, "TOKEN", codes.PermissionDenied},
	{ErrOutvoted, "OUTVOTED", codes.FailedPrecondition},
	{ErrTooOld, "TOO_OLD", codes.FailedPrecondition},
	{release.ErrIncompatible, "RELEASE", codes.FailedPrecondition},
}

// LeaderKey is the metadata key under which an ErrNotLeader carries the leader's address, if known.
const LeaderKey = "leader"

// NotLeader is an ErrNotLeader that says where the leader is.
type NotLeader struct{ Address string }

func (e *NotLeader) Error() string { return fmt.Sprintf("%v; leader is %q", ErrNotLeader, e.Address) }

func (e *NotLeader) Unwrap() error { return ErrNotLeader }

// UnreachableLeader is a NotLeader whose target the client could not connect to. If it lasts longer
// than an election, the leader still has its majority, and the fault is between the client and the
// leader.
type UnreachableLeader struct {
	Address string
	Cause   string // why the connection failed
}

func (e *UnreachableLeader) Error() string {
	return fmt.Sprintf("the cluster's leader at %s cannot be reached from here, although other nodes can (%s)", e.Address, e.Cause)
}

func (e *UnreachableLeader) Unwrap() error { return &NotLeader{Address: e.Address} }

// ToStatus converts err to a gRPC status error. An error with neither a sentinel nor a status
// becomes codes.Internal with its text.
func ToStatus(err error) error {
	if err == nil {
		return nil
	}

	for _, r := range reasons { // check sentinels first, because err may also wrap the status of another call
		if !errors.Is(err, r.err) {
			continue
		}

		info := &errdetails.ErrorInfo{Reason: r.reason, Domain: errorDomain}
		var nl *NotLeader
		if errors.As(err, &nl) {
			info.Metadata = map[string]string{LeaderKey: nl.Address}
		}
		if d := (*denial)(nil); r.err == ErrBadRequest && errors.As(err, &d) {
			info.Metadata = map[string]string{denialKey: d.name}
		}
		if r.err == ErrFull && errors.Is(err, ErrAtLimit) {
			info.Metadata = map[string]string{limitKey: "reached"}
		}
		if st, derr := status.New(r.code, err.Error()).WithDetails(info); derr == nil {
			return st.Err()
		}
	}

	if _, ok := status.FromError(err); ok {
		return err
	}
	return status.Error(codes.Internal, err.Error())
}

// FromStatus converts the error of a gRPC call back to the sentinel that the server returned, with
// the server's text. A call that timed out or was cancelled yields the context's error, whichever
// side noticed first. Any other error is returned unchanged.
func FromStatus(err error) error {
	st, ok := status.FromError(err)
	if !ok || err == nil {
		return err
	}

	for _, d := range st.Details() {
		info, ok := d.(*errdetails.ErrorInfo)
		if !ok || info.GetDomain() != errorDomain {
			continue
		}

		for _, r := range reasons {
			if r.reason != info.GetReason() {
				continue
			}
			if r.err == ErrNotLeader {
				return &NotLeader{Address: info.GetMetadata()[LeaderKey]}
			}
			if d, ok := denials[info.GetMetadata()[denialKey]]; ok {
				return &remoteError{text: st.Message(), sentinel: d}
			}
			if r.err == ErrFull && info.GetMetadata()[limitKey] != "" {
				return &remoteError{text: st.Message(), sentinel: ErrAtLimit}
			}
			return &remoteError{text: st.Message(), sentinel: r.err}
		}
	}

	switch st.Code() {
	case codes.DeadlineExceeded:
		return &remoteError{text: st.Message(), sentinel: context.DeadlineExceeded}
	case codes.Canceled:
		return &remoteError{text: st.Message(), sentinel: context.Canceled}
	}

	return err
}

// remoteError is a sentinel error received over the wire, with the server's text.
type remoteError struct {
	text     string
	sentinel error
}

func (e *remoteError) Error() string { return e.text }

func (e *remoteError) Unwrap() error { return e.sentinel }
