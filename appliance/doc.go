// Package appliance composes Weir's components into a running system. One process runs one role:
//
//	gateway   the frontends, write paths and shippers; the provider cluster is elsewhere
//	provider  one node of the provider cluster
//	all       a gateway and a one-node provider, which run the same code and talk over loopback with mutual TLS
//
// The components are the packages below internal. newSystem connects them, System.start starts
// them, and System.API presents them as the admin API. docs/architecture.md lists the other
// directories.
//
// # Start order
//
// A role starts its components in this order, and closes them in reverse:
//
//	admin port  first, so that an operator can watch a slow start or shutdown
//	provider    before the gateway that ships to it, so that the last commit is still answered at shutdown
//	clones      after the cluster client, through which they read
//	groups      recover their write logs in parallel; a group closes only when nothing writes to it or reads its epochs
//	shippers    after all groups, and stopped before their group closes; uncommitted writes stay in the log
//	disks       added in the background, so that an unreachable provider never keeps hosts out (G10)
//	alerts      when everything that they observe exists
//	frontends   last, and closed early, so that no write is acknowledged without being logged. Just before they close,
//	            Gateway.Release ends everything that hosts may be waiting for: cutovers, moves and synchronous flushes
//	plans       after the frontends, so that a run is interrupted before its machines lose their clones
//	run files   written when the frontends are open, and removed before they close
//
// Run starts the role gateway under the supervisor of package pair. The secondary of a pair opens
// only the admin port. When the role in the pair changes, Run closes the System and starts another
// one.
//
// # Data directory
//
//	DATA/lock                     locked while the process runs
//	DATA/run/                     addresses and token, as in admin/runfile, and the spare space for records
//	DATA/pair/                    this machine's state in a pair; see docs/formats/pair.md
//	DATA/admin/                   users, API tokens, jobs and audit log; see docs/formats/admin.md
//	DATA/gateway.json             the gateway's identity, per-volume settings, and the record of group main
//	DATA/group-records/NAME.json  the record of any other group: its settings and pending decisions
//	*.json.backup                 the second copy of a record; see package recordfile
//	DATA/groups/NAME/             a group's write log and base files; see intercept
//	DATA/migrations/NAME/         a group's migration.json; that of main is in DATA
//	DATA/hooks/groups/NAME/       a group's hooks; those of main are in DATA/hooks
//	DATA/vms/, DATA/vms.json      the protected VMs, and the rules for later ones; see docs/formats/vm.md
//	DATA/restores/                the unfinished restores of machines; see docs/formats/restore.md
//	DATA/failbacks/               this gateway's part of each failback; see docs/formats/failback.md
//	DATA/unsent/                  the writes that a failback has set aside because they were never replicated
//	DATA/seeds/                   the descriptions of carried disk images
//	DATA/failovers/               the disks that failovers at this node have released
//	DATA/screenshots/RUN/         the screenshots of the runs of recovery plans at this node
//	DATA/access/                  access rules of volumes; see package access
//	DATA/reservations/            persistent SCSI reservations
//	DATA/clones/                  data written to clones
//	DATA/traces/                  recorded traces
//	DATA/web/, DATA/nbd-tls/      self-signed certificates of the admin port and the NBD server
//	DATA/provider/                the provider node; see raftstore
//	DATA/certs/                   cluster certificates; role all creates its own in certs/ca, certs/node and certs/gateway
package appliance
