package rpc

import (
	"context"
	"errors"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Unreached reports whether a call failed because no connection to a node could be made or kept.
func Unreached(err error) bool { return status.Code(err) == codes.Unavailable }

// Unanswered reports whether a call ran out of time with no word of why.
func Unanswered(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || errors.Is(err, context.DeadlineExceeded) && !retryable(err)
}

// Cause says to a person why a call failed, without the wrappings of gRPC: "10.0.0.5:8481: connection refused".
func Cause(err error) string {
	const late = "no answer in time"
	var failed interface{ GRPCStatus() *status.Status }
	switch {
	case Unanswered(err):
		return late
	case !errors.As(err, &failed):
		return err.Error()
	}
	text := failed.GRPCStatus().Message()
	if _, inner, wrapped := strings.Cut(text, "desc = "); wrapped {
		text = strings.Trim(inner, `"`)
	}
	// gRPC keeps only the text of why a connection failed. A handshake that times out would read as a fault of certificates.
	if strings.HasSuffix(text, context.DeadlineExceeded.Error()) || strings.HasSuffix(text, "timeout") {
		return late
	}
	return strings.NewReplacer("transport: ", "", "Error while dialing: ", "", "dial tcp ", "", "dial tcp: ", "", "connect: ", "").Replace(text)
}
