package auth

import (
	"context"
	"time"
)

// The ways in which a caller authenticates.
const (
	ViaLocal   = "local"   // the token file in the data directory
	ViaToken   = "token"   // API token
	ViaSession = "session" // cookie of a browser
)

// Caller identifies who makes a request. The zero Caller is unauthenticated.
type Caller struct {
	Name    string // of the user or token
	Role    Role
	Machine string // the only machine for which a Protector may act
	Via     string // ViaLocal, ViaToken or ViaSession
	Address string // of the peer, without port
	// External is true for a caller who was authenticated by an identity provider and has no local
	// password.
	External bool
	CSRF     string // the X-CSRF-Token that a session's changing requests must carry; empty without a session

	key   string    // identifies the caller's streams, to end them on revocation
	until time.Time // when the session or token expires; zero means never
}

// Known reports whether c is authenticated.
func (c Caller) Known() bool { return c.Role != "" }

type callerKey struct{}

// With returns ctx with the caller in it.
func With(ctx context.Context, c Caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// From returns the caller stored in ctx, or the zero Caller if the request is unauthenticated.
func From(ctx context.Context) Caller {
	c, _ := ctx.Value(callerKey{}).(Caller)
	return c
}
