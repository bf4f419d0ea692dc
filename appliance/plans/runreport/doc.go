// Package runreport formats the report of a drill, a move or a failover as text or as one
// self-contained HTML file. A report can be made at any time; that of an unfinished run shows its
// progress.
package runreport
