// Package describe converts the messages of the provider cluster (package rpc) into the types of
// the admin API. It has no state.
package describe
