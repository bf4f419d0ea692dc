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
//	1  exit      exit codes
//	1  output    tables, JSON, sizes, times and progress bars
//	2  lookup    resolves the groups, volumes and points that a command line names
//	2  render    formats the API values that several commands print
//	3  cli       connection flags, command bodies, --watch and completion
//	4  protect   weir protect
//	4  restore   weir restore
//	4  daemon    weir up, gateway, provider, demo
//	4  setup     weir setup
//	4  status    weir status
//	4  volumes   weir volume, session
//	4  points    weir snapshot, clone, pin
//	4  standby   weir disk, wait, verify, scrub, seed
//	4  groups    weir group
//	4  recovery  weir migrate, failover, failback, recovery, drill
//	4  cluster   weir cluster, cert
//	4  pair      weir pair
//	4  operate   weir alert, audit, events, job, user, token, context, backup, doctor, support-
//	             bundle, version
//	4  analyze   weir explain, trace, bench, plan, train, dump
//	4  image     weir appliance
package main
