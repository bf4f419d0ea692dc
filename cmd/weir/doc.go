// Command weir is the whole system in one binary: the daemons (up, gateway and provider), the
// commands that control them, and the tools that read their files.
//
// This package assembles the command tree and reports errors. The packages below internal parse
// flags and print. The work is done in appliance, admin/client and admin/workflow.
//
// # Layers
//
// Each package below internal may import only packages of a lower layer. A lint reads this list.
//
//	1  internal/exit      exit codes
//	1  internal/output    tables, JSON, sizes, times and progress bars
//	2  internal/render    formats the API values that several commands print
//	3  internal/lookup    resolves the groups, volumes and points that a command line names
//	4  internal/cli       connection flags, command bodies, --watch and completion
//	5  internal/protect   weir protect
//	5  internal/restore   weir restore
//	5  internal/daemon    weir up, gateway, provider, demo
//	5  internal/setup     weir setup
//	5  internal/status    weir status
//	5  internal/volumes   weir volume, session
//	5  internal/points    weir snapshot, clone, pin
//	5  internal/standby   weir disk, wait, verify, scrub, seed
//	5  internal/groups    weir group
//	5  internal/recovery  weir migrate, failover, failback, recovery, drill
//	5  internal/cluster   weir cluster, cert
//	5  internal/pair      weir pair
//	5  internal/operate   weir alert, audit, events, job, user, token, context, backup, doctor,
//	                      support- bundle, version
//	5  internal/analyze   weir explain, trace, bench, plan, train, dump
//	5  internal/image     weir appliance
package main
