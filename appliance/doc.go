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
// # Layers
//
// Each package below internal may import only packages of a lower layer. A lint reads this list.
//
//	1  access                 the access rules of volumes
//	1  daemon/systemd         notifications to systemd
//	1  daemon/wallclock       the time of day, which tests can move
//	1  monitor/alerts         evaluates the alert rules, and delivers the alerts
//	1  monitor/lag            explains why replication is behind
//	1  monitor/nodehealth     describes the problems of provider nodes
//	1  monitor/support        writes the support bundle
//	1  ops/migration/migrate  the steps and the record of a migration
//	2  ops/revert/reverter    the steps and the record of a revert
//	2  gate                   decides which operations on a group may run together
//	2  daemon                 the process: role, configuration, events, memory, data directory,
//	                          sockets
//	2  apierr                 converts errors to API errors
//	2  describe               converts cluster messages to API types
//	2  targetname             maps volumes, points and clones to iSCSI names and attach URIs
//	3  cluster                the client of the provider cluster: cached status, pins, certificate
//	                          renewal
//	3  judge                  decides where a machine is and which problems it has; the status,
//	                          readiness and alerts show that result
//	3  node                   the local provider node: join, keys, rebuild, recover
//	3  pointdev               a volume at a recovery point, as a read-only device
//	3  adminport              the admin port and the run files
//	3  pairing                the options, unattended set-up and API of the supervisor of a pair
//	4  group/disks            adds and lists a group's standby disks, and says which volumes need
//	                          one
//	4  group/settings         applies a group's settings, and copies them to and from the provider
//	5  group                  an open group with its write path, shipper, hooks and gate, and the
//	                          set of groups
//	5  seeds                  carried disk images, for first copies at a node and for restores at a
//	                          gateway
//	6  ops/migration          migration and cutover
//	6  ops/failover           failover at a provider node, and the watch over the disks that it has
//	                          handed out
//	6  ops/plans              recovery plans at a provider node: storage, readiness, schedules, and
//	                          the points and disks of their runs
//	6  ops/serving            answers a node's orders to serve a group at the standby site
//	6  ops/revert             revert to a recovery point
//	6  ops/restoremachine     puts a protected machine back to a recovery point
//	6  ops/move               moving a volume between groups
//	6  protection             receives the rounds of protected machines
//	6  vms                    runs the protectors of the VMs on the gateway's host
//	6  volumes                creates, imports, resizes and deletes volumes
//	6  standby                standby disks
//	6  points                 snapshots, retention, quotas, locks, and the files in a point
//	6  clones                 recovery points that are served as disks
//	6  machines               publishes and lists the records of machines; their definitions, and
//	                          the detection of firmware
//	6  inspect                explain, diff and traces
//	6  verify                 wait and verify
//	6  scrub                  scrubs of the gateway's volumes and of the nodes, and reports of
//	                          damage and repair
//	6  membership             nodes, join tokens, certificates, and purging groups
//	6  monitor                status, health, alerts and the support bundle
//	7  ops/restoregroup       restore and failback of groups
//	7  ops/retire             retires a machine, and frees its space at the nodes and its gateway
//	7  clustersettings        copies the plans, sites, defaults, minimum retention, locks and
//	                          revocations into a node's backup, and back
//	7  frontend               the NBD server, the iSCSI target and access rules
//	8  ops/failbackservice    the failback of VMs and volumes, at a node and at both gateways
//	8  gateway                opens, creates, deletes and closes groups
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
