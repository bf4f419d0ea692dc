package admin

// Backend is admin's view of the running system. Every method must be safe for concurrent use, even while the system starts or
// stops. A method returns api.ErrUnsupported if the daemon's role does not offer it, and api.ErrUnavailable if its component is not
// up yet. Errors wrap the sentinels of admin/api.
type Backend interface {
	Overview
	Volumes
	Snapshots
	Clones
	PointReader
	Pins
	Differ
	Places
	Importer
	Retention
	Quotas
	Locks
	Reverter
	Mover
	Moments
	Scrubber
	DiskRepairer
	Disks
	Cluster
	Membership
	Rights() Rights
	Groups
	Migrations
	Failbacks
	Failovers
	Worker
	Access
	Packaging
	Answers
	PointFiles
	PointNames
	TopFiler
	LagExplainer
	Alerter
	Exporter
	Supporter
	Keeper
}
