// Package gatewaytest is a gateway for tests of the provider: one group with one volume, on a file
// system in memory that loses power, and the shipper that makes its epochs points. A test stops it
// at a named step of an epoch's way.
package gatewaytest
