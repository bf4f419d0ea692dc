package rpc

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

func TestCause(t *testing.T) {
	tried := func(text string) error {
		return fmt.Errorf("%w (last: %w)", context.DeadlineExceeded, status.Errorf(codes.Unavailable, "connection error: desc = %q", text))
	}

	for err, want := range map[error]string{
		tried("transport: Error while dialing: dial tcp 127.0.0.1:8481: connect: connection refused"): "127.0.0.1:8481: connection refused",
		tried("transport: authentication handshake failed: context deadline exceeded"):                "no answer in time",
		tried("transport: authentication handshake failed: tls: bad certificate"):                     "authentication handshake failed: tls: bad certificate",
		status.Error(codes.DeadlineExceeded, "context deadline exceeded"):                             "no answer in time",
		errors.New("revoked"): "revoked",
	} {
		if got := Cause(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
