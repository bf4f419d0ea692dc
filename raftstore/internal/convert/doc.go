// Package convert converts between the messages and errors of the RPC protocol and the types that a
// node uses internally. It holds only the conversions that several packages need.
package convert
