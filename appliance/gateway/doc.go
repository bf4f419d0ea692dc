// Package gateway opens, creates, deletes and closes the groups of a gateway, changes their
// settings, and carries out an operator's decision to restore, take over or overwrite a group.
package gateway
