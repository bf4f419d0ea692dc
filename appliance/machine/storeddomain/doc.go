// Package storeddomain keeps the complete libvirt domain of a VM in its recovery points, so that a
// deleted VM can be defined again.
//
// Whoever defines a domain controls the host, and the cluster could have changed a stored one.
// Resources therefore lists everything in a domain that is not known to be harmless, for an
// administrator to confirm.
package storeddomain
