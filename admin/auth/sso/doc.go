// Package sso logs users in through an identity provider. It uses the authorization code flow of
// OpenID Connect Core 1.0, with PKCE (RFC 7636), state and nonce. The user's groups at the identity
// provider determine the role, and a user who is in none of the configured groups is refused.
//
// A login in progress is held in memory for ten minutes, is bound to its browser by a cookie, and
// can be completed only once. No token of the identity provider is kept afterwards. A session has
// only a name and a role, and expires after at most twelve hours, when the user must log in again.
package sso
