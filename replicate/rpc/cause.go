package rpc

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// IsUnreachable reports whether a call failed because no connection to a node could be made or
// kept.
func IsUnreachable(err error) bool { return status.Code(err) == codes.Unavailable }

// IsTimeout reports whether a call timed out without any more specific error.
func IsTimeout(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded) && !retryable(err)
}

// Cause describes a failed call for a user, without gRPC's wrapping text, for example
// "10.0.0.5:8481: connection refused".
func Cause(err error) string {
	const late = "no answer in time"
	var failed interface{ GRPCStatus() *status.Status }
	switch {
	case IsTimeout(err):
		return late
	case !errors.As(err, &failed):
		return err.Error()
	}

	text := failed.GRPCStatus().Message()
	if _, inner, wrapped := strings.Cut(text, "desc = "); wrapped {
		text = strings.Trim(inner, `"`)
	}

	// gRPC keeps only the text of a connection error. A handshake timeout would otherwise look like
	// a certificate problem.
	if strings.HasSuffix(text, context.DeadlineExceeded.Error()) || strings.HasSuffix(text, "timeout") {
		return late
	}
	return strings.NewReplacer("transport: ", "", "Error while dialing: ", "", "dial tcp ", "", "dial tcp: ", "", "connect: ", "").Replace(text)
}
