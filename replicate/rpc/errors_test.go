package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// TestErrorsCrossTheWire checks that each declared sentinel keeps its identity and its text.
func TestErrorsCrossTheWire(t *testing.T) {
	for _, r := range reasons {
		sent := fmt.Errorf("group g: %w: detail", r.err)
		got := FromStatus(ToStatus(sent))
		if !errors.Is(got, r.err) {
			t.Errorf("%s: came back as %v", r.reason, got)
		}

		for _, other := range reasons {
			if other.err != r.err && errors.Is(got, other.err) {
				t.Errorf("%s: is also taken for %s", r.reason, other.reason)
			}
		}

		if r.err != ErrNotLeader && got.Error() != sent.Error() {
			t.Errorf("%s: text is %q, want %q", r.reason, got, sent)
		}
	}
}

func TestNotLeaderKeepsAddress(t *testing.T) {
	got := FromStatus(ToStatus(fmt.Errorf("commit: %w", &NotLeader{Address: "127.0.0.1:7"})))
	var nl *NotLeader
	if !errors.As(got, &nl) || nl.Address != "127.0.0.1:7" {
		t.Fatalf("got %v", got)
	}
}

func TestUnknownErrorsPass(t *testing.T) {
	if err := FromStatus(ToStatus(errors.New("boom"))); err == nil || errors.Is(err, ErrUnknown) {
		t.Fatalf("got %v", err)
	}
	if ToStatus(nil) != nil || FromStatus(nil) != nil {
		t.Fatal("nil must stay nil")
	}
}

// A sentinel crosses the wire even if it wraps another call's status. A bare status is unchanged.
func TestSentinelAroundStatus(t *testing.T) {
	gone := status.Error(codes.Unavailable, "connection refused")
	if got := FromStatus(ToStatus(fmt.Errorf("%w: n2: %w", ErrNoQuorum, gone))); !errors.Is(got, ErrNoQuorum) {
		t.Errorf("came back as %v", got)
	}
	if got := ToStatus(gone); status.Code(got) != codes.Unavailable {
		t.Errorf("came back as %v", got)
	}
}

// If the server's clock ends a call before the caller's does, the caller still gets the context
// error.
func TestEndedCallsAreTold(t *testing.T) {
	for _, want := range []error{context.DeadlineExceeded, context.Canceled} {
		if got := FromStatus(status.FromContextError(want).Err()); !errors.Is(got, want) || got.Error() != want.Error() {
			t.Errorf("%v came back as %v", want, got)
		}
	}
}

func TestSpentCrossesTheWire(t *testing.T) {
	want := ServerTiming{Disk: 3 * time.Second, Quorum: 7}
	if got := ServerTimingOf(metadata.Pairs(spentKey, want.String())); got != want {
		t.Errorf("%v came back as %v", want, got)
	}

	for _, text := range []string{"", "1", "a b", "-1 2", "1 -2"} {
		if got := ServerTimingOf(metadata.Pairs(spentKey, text)); got != (ServerTiming{}) {
			t.Errorf("%q is read as %v", text, got)
		}
	}

	var a Account
	RecordServerTiming(WithAccount(t.Context(), &a), want)
	RecordServerTiming(context.Background(), want)

	if a.Sum() != want {
		t.Errorf("account %v", a.Sum())
	}
}

func TestLimitDiffersFromAFullDisk(t *testing.T) {
	for sent, atLimit := range map[error]bool{ErrFull: false, ErrAtLimit: true} {
		got := FromStatus(ToStatus(fmt.Errorf("%w: details", sent)))
		if !errors.Is(got, ErrFull) || errors.Is(got, ErrAtLimit) != atLimit {
			t.Errorf("at a limit: %v; received %#v", atLimit, got)
		}
	}
}
