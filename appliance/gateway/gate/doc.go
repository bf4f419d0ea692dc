// Package gate decides which operations on a group may run at the same time.
//
// Every long operation starts with Gate.Begin, which looks it up in one conflict table (table.go).
// An operation is in progress either while it runs, from Begin until its end function is called, or
// while stored state says that it is unfinished, as an active migration is between two commands.
// The owner of such state reports it through Gate.Watch.
//
// To add an operation, add a Kind and its row to the table, and list the Kind in the rows of the
// operations that it must keep out.
package gate
