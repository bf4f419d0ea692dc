// Package halfopen chooses the connection that a server closes when too many have not finished
// their handshake or login.
package halfopen
