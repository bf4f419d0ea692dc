// Package appliance composes the rooms into a running system. A role is one process:
//
//	all       gateway and one-node provider: the same code as the two roles below, over loopback mutual TLS
//	gateway   frontends, write paths and shippers; the provider is elsewhere
//	provider  a node of the provider cluster
//
// # Parts
//
// System owns the parts; newParts says what each may call. All may use process: settings, phase, events.
//
//	adminPort     the API's port and the run files
//	clusterNode   the provider node of this process
//	cluster       the cluster as seen from here: one look a second, for all groups
//	frontends     NBD server and iSCSI target; admission lets hosts in, devices finds what they name
//	gateway       opens, makes and deletes groups, and carries out decisions about them
//	groupSet      finds groups and volumes by name; groupEntry has the states of a group
//	group         one open group: write path, shipper, limiter, hooks, migration, failback, revert
//	common        all that groups use together; a group knows no other
//	clones, pins  points that are served as disks, and points that are kept for work
//	alerting      what is wrong, and who is told
//
// The others answer one topic of the API each: overview, volumes, mover, groupControl, points, policies (retention, quota, lock),
// pointReader, inspector (explain, diff, trace), verifier, standbyDisks, scrubber, membership, failovers.
//
// The folder machine has the bootable image and what runs only in it; lab has what works on recorded or generated loads.
//
// # Order
//
// A role starts what others need first, and ends it last:
//
//	admin      first, so that a person sees why a start takes long; last to go, so that a shutdown can be watched
//	provider   before the gateway that ships to it; after it to go, so that the last commit can still be answered
//	clones     behind the calls to the cluster, from which they read
//	groups     recovery of the write logs, side by side; each is closed when nothing writes to it or reads epochs from it any more
//	shippers   after all groups; joined before their group is closed. What is not committed stays in the log
//	disks      added in the background: a provider that can not be reached never keeps hosts out (G10)
//	alerts     when all that they look at is there
//	frontends  last, when everything that they answer for is there; early to go, so that no write is acknowledged that no log has.
//	           Just before, gateway.release ends what hosts may wait for: cutovers, moves, and flushes that wait for a commit
//	run files  when the frontends are open; withdrawn before they close
//
// # Data folder
//
//	DATA/lock                      locked while the process runs
//	DATA/run/                      addresses and token, see admin/runfile
//	DATA/admin/                    users, API tokens, jobs, audit log; see docs/format-admin.md
//	DATA/gateway.json              identity of this gateway, choices for its volumes, the record of group main
//	DATA/group-records/NAME.json   the record of another group: its settings, and what was decided about it
//	DATA/groups/NAME/              write log and bases of a group, see intercept
//	DATA/migrations/NAME/          migration.json of a group; that of main is in DATA
//	DATA/hooks/groups/NAME/        hooks of a group; those of main are in DATA/hooks
//	DATA/access/                   access rules of volumes, see package access
//	DATA/reservations/             SCSI reservations that are to outlast a restart
//	DATA/clones/                   what was written to clones
//	DATA/traces/                   recorded traces
//	DATA/web/, DATA/nbd-tls/       certificates that the daemon makes for its admin port and its NBD server
//	DATA/provider/                 the provider node, see raftstore
//	DATA/certs/                    certificates; role all makes its own: certs/ca, certs/node, certs/gateway
package appliance
