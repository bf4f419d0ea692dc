// Package frontend runs the NBD server and the iSCSI target, resolves the names that hosts ask for,
// and enforces the access rules.
package frontend
