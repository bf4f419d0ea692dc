// Package errkind lets an error say of what kind it is, from where it is made:
//
//	var ErrSpec = errkind.Invalid.Errorf("clone can not be made so")
//
// Those in between wrap it with %w and translate nothing; errors.Is(err, errkind.Invalid) finds the kind. Only where an error leaves
// the process does the kind become something else: a reason of gRPC at a node's port (raftstore/errors.go), a problem at the admin
// port (appliance/errors.go). An error without a kind is an internal one there. Reasons of gRPC are finer than kinds, so a node's port
// takes only NotFound, Invalid, Damaged, Full and NotHere as they are; for the others a node wraps an error of replicate/rpc,
// because their reasons say more: that something is in use, or that the call is to be tried at another node.
package errkind
