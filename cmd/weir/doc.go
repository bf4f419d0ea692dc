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
//	2  internal/lookup    resolves the groups, volumes and points that a command line names
//	2  internal/render    formats the API values that several commands print
//	3  internal/cli       connection flags, command bodies, --watch and completion
//	4  internal/protect   weir protect
//	4  internal/restore   weir restore
//	4  internal/daemon    weir up, gateway, provider, demo
//	4  internal/setup     weir setup
//	4  internal/status    weir status
//	4  internal/volumes   weir volume, session
//	4  internal/points    weir snapshot, clone, pin
//	4  internal/standby   weir disk, wait, verify, scrub, seed
//	4  internal/groups    weir group
//	4  internal/recovery  weir migrate, failover, failback, recovery, drill
//	4  internal/cluster   weir cluster, cert
//	4  internal/pair      weir pair
//	4  internal/operate   weir alert, audit, events, job, user, token, context, backup, doctor,
//	                      support- bundle, version
//	4  internal/analyze   weir explain, trace, bench, plan, train, dump
//	4  internal/image     weir appliance
package main
