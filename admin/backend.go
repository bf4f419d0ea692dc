package admin

import (
	"fmt"
	"reflect"
)

// Backend is admin's view of the running system, with one field for each topic. All fields are
// required.
//
// Every method must be safe for concurrent use, even while the system starts or stops. A method
// returns api.ErrUnsupported if the daemon's role does not offer it, and api.ErrUnavailable if its
// component is not up yet. Errors wrap the sentinels of admin/api.
type Backend struct {
	Overview       Overview
	Keeper         BackupExporter
	Supporter      SupportBundler
	Alerter        Alerter
	Access         Access
	Groups         Groups
	GroupSettings  GroupSettings
	LagExplainer   LagExplainer
	Volumes        Volumes
	Importer       Importer
	Answers        WritePolicy
	Packaging      Packaging
	Snapshots      Snapshots
	PointNames     PointNames
	Moments        Moments
	Schedules      Schedules
	Retention      Retention
	Quotas         Quotas
	Locks          Locks
	PointReader    PointReader
	PointFiles     PointFiles
	Exporter       Exporter
	Explainer      Explainer
	Differ         Differ
	Places         FileLocator
	TopFiler       TopFiler
	Worker         Verifier
	Disks          Disks
	DiskRepairer   DiskRepairer
	Scrubber       Scrubber
	IndexRebuilder IndexRebuilder
	Clones         Clones
	Seeds          Seeds
	Pins           Pins
	Cluster        Cluster
	Membership     Membership
	Rights         Rights
	Regrouper      Regrouper
	Migrations     Migrations
	Machines       Machines
	Retirements    Retirements
	Failbacks      Failbacks
	FailbackRuns   FailbackRuns
	Failovers      Failovers
	Plans          Plans
	Runs           Runs
	PlanCutovers   PlanCutovers
	Reverter       Reverter
	Protections    Protections
	VMs            VMProtector
	Restorer       MachineRestorer
	Pair           Pair
}

// check returns an error if a field is not set, so that the omission is found at the start and not
// by a request.
func (b Backend) check() error {
	v := reflect.ValueOf(b)
	for i := range v.NumField() {
		if v.Field(i).IsNil() {
			return fmt.Errorf("admin: Backend.%s is required", v.Type().Field(i).Name)
		}
	}
	return nil
}
