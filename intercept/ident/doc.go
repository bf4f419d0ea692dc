// Package ident defines the identifiers of groups, volumes, timelines and recovery points that
// gateways and the provider share.
package ident
