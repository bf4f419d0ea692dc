// Package interceptor intercepts every gRPC call to a node. It authorizes the caller, writes the
// audit log, limits the duration of the call and translates its error.
package interceptor
