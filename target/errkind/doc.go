// Package errkind classifies an error at the place where it is created:
//
//	var ErrSpec = errkind.Invalid.Errorf("invalid clone specification")
//
// Intermediate layers wrap the error with %w and do not translate it, and errors.Is(err,
// errkind.Invalid) tests its kind. The kind is translated only where the error leaves the process:
// to a gRPC reason at a node's port (raftstore/internal/convert), and to a problem response at the
// admin port (appliance/internal/apierr). There, an error without a kind is reported as an internal
// error.
//
// gRPC reasons are more specific than kinds, so a node's port translates only NotFound, Invalid,
// Damaged, Full and NotHere directly. For the other kinds a node wraps an error from replicate/rpc,
// whose reason says more: for example, that a resource is in use or that the call should be retried
// at another node.
package errkind
