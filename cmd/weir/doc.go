// Command weir is the whole system in one binary: the daemons (up, gateway and provider), the
// commands that control them, and the tools that read their files.
//
// This package assembles the command tree and reports errors. The packages below internal parse
// flags and print. The work is done in appliance, admin/client and admin/workflow.
//
// The commands are built on five shared packages, each of which imports only those before it: exit,
// output, lookup, render and cli. No command package imports another.
package main
