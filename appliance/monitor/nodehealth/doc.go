// Package nodehealth describes the faults of a provider cluster's nodes and how to fix them. Status
// output, alerts, web pages and errors all use these texts. docs/runbooks/node-failures.md explains
// each suggested action.
package nodehealth
