// Package porttest has what the tests of a node's parts share: a certificate authority, and
// patience.
package porttest
