// Package appliance composes Weir's components into a running system. One process runs one role:
//
//	gateway   the frontends, write paths and shippers; the provider cluster is elsewhere
//	provider  one node of the provider cluster
//	all       a gateway and a one-node provider, which run the same code and talk over loopback with mutual TLS
//
// The components are the packages of the list below. newSystem connects them, System.start starts
// them, and System.API presents them as the admin API. Each directory has one subject, such as
// failback, with its rules, its records and its components. The parts that all subjects share are
// below internal. docs/dev/architecture.md lists the directories.
//
// # Layers
//
// A component may import only components of a lower layer, and no other package except this one may
// import a component. A lint reads this list.
//
//	1  gateway/access              the access rules of volumes
//	1  internal/daemon/systemd     notifications to systemd
//	1  internal/daemon/wallclock   the time of day, which tests can move
//	1  migration/migrate           the steps and the record of a migration
//	1  monitor/alerts              evaluates the alert rules, and delivers the alerts
//	1  monitor/firstcopies         adds up the progress of a gateway's first copies
//	1  monitor/lag                 explains why replication is behind
//	1  monitor/nodehealth          describes the problems of provider nodes
//	1  monitor/support             writes the support bundle
//	2  gateway/gate                decides which operations on a group may run together
//	2  gateway/targetname          maps volumes, points and clones to iSCSI names and attach URIs
//	2  internal/apierr             converts errors to API errors
//	2  internal/daemon             the process: role, configuration, events, memory, data
//	                               directory, sockets
//	2  internal/describe           converts cluster messages to API types
//	2  restore/revert/reverter     the steps and the record of a revert
//	3  internal/cluster            the client of the provider cluster: cached status, pins,
//	                               certificate renewal
//	3  internal/daemon/adminport   the admin port and the run files
//	3  monitor/judge               decides where a machine is and which problems it has; the
//	                               status, readiness and alerts show that result
//	3  pair/pairservice            the options, unattended set-up and API of the supervisor of a
//	                               pair
//	3  points/pointdev             a volume at a recovery point, as a read-only device
//	3  provider/node               the local provider node: join, keys, rebuild, recover
//	4  gateway/group/disks         adds and lists a group's standby disks, and says which volumes
//	                               need one
//	4  gateway/group/settings      applies a group's settings, and copies them to and from the
//	                               provider
//	4  points/nodequery            runs the work on the files of points at a node, and streams
//	                               the result to a gateway
//	5  gateway/group               an open group with its write path, shipper, hooks and gate,
//	                               and the set of groups
//	5  seed/seedservice            carried disk images, for first copies at a node and for
//	                               restores at a gateway
//	6  failover                    failover at a provider node, and the watch over the disks that
//	                               it has handed out
//	6  failover/serving            answers a node's orders to serve a group at the standby site
//	6  gateway/volumes             creates, imports, resizes and deletes volumes
//	6  gateway/volumes/regroup     moving a volume between groups
//	6  integrity/scrub             scrubs of the gateway's volumes and of the nodes, and reports
//	                               of damage and repair
//	6  integrity/verify            wait and verify
//	6  machine/machineservice      publishes and lists the records of machines; their
//	                               definitions, and the detection of firmware
//	6  migration                   migration and cutover
//	6  monitor                     status, health, alerts and the support bundle
//	6  plans/planservice           recovery plans at a provider node: storage, readiness,
//	                               schedules, and the points and disks of their runs
//	6  points                      snapshots, retention, quotas, locks, and the files in a point
//	6  points/clones               recovery points that are served as disks
//	6  points/inspect              explain, diff and traces
//	6  protect/protectservice      receives the rounds of protected machines
//	6  protect/vm/vmservice        runs the protectors of the VMs on the gateway's host
//	6  provider/membership         nodes, join tokens, certificates, and purging groups
//	6  provider/standby            standby disks
//	6  restore/restoremachine      puts a protected machine back to a recovery point
//	6  restore/revert              revert to a recovery point
//	7  failback/restoregroup       restore and failback of groups
//	7  gateway/frontend            the NBD server, the iSCSI target and access rules
//	7  machine/retire              retires a machine, and frees its space at the nodes and its
//	                               gateway
//	7  provider/clustersettings    copies the plans, sites, defaults, minimum retention, locks
//	                               and revocations into a node's backup, and back
//	8  failback/failbackservice    the failback of VMs and volumes, at a node and at both
//	                               gateways
//	8  gateway                     opens, creates, deletes and closes groups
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
//	DATA/pair/                    this machine's state in a pair; see docs/dev/formats/pair.md
//	DATA/admin/                   users, API tokens, jobs and audit log; see docs/dev/formats/admin.md
//	DATA/gateway.json             the gateway's identity, per-volume settings, and the record of group main
//	DATA/group-records/NAME.json  the record of any other group: its settings and pending decisions
//	*.json.backup                 the second copy of a record; see package recordfile
//	DATA/groups/NAME/             a group's write log and base files; see intercept
//	DATA/migrations/NAME/         a group's migration.json; that of main is in DATA
//	DATA/hooks/groups/NAME/       a group's hooks; those of main are in DATA/hooks
//	DATA/vms/, DATA/vms.json      the protected VMs, and the rules for later ones; see docs/dev/formats/vm.md
//	DATA/vms-plain-copy           exists if the rule for later VMs accepts decrypted copies
//	DATA/restores/                the unfinished restores of machines; see docs/dev/formats/restore.md
//	DATA/failbacks/               this gateway's part of each failback; see docs/dev/formats/failback.md
//	DATA/unsent/                  the writes that a failback has set aside because they were never replicated
//	DATA/moved.json               the paths of the outdated disks of a finished move, by volume
//	DATA/seeds/                   the descriptions of carried disk images
//	DATA/failovers/               the disks that failovers at this node have released
//	DATA/screenshots/RUN/         the screenshots of the runs of recovery plans at this node
//	DATA/access/                  access rules of volumes; see package access
//	DATA/closes-clones            at a node: its access rules have been converted; see docs/dev/formats/README.md
//	DATA/reservations/            persistent SCSI reservations
//	DATA/clones/                  data written to clones
//	DATA/traces/                  recorded traces
//	DATA/web/, DATA/nbd-tls/      self-signed certificates of the admin port and the NBD server
//	DATA/provider/                the provider node; see raftstore
//	DATA/certs/                   cluster certificates; role all creates its own in certs/ca, certs/node and certs/gateway
package appliance
