package admin

// Backend is what admin needs of the running system. Every method may be called from any number of goroutines, even
// while the system starts or stops; what a role does not offer answers api.ErrUnsupported, what is not up yet
// api.ErrUnavailable. Errors wrap the sentinels of admin/api.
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
