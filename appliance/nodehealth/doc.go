// Package nodehealth says what is wrong with the nodes of a provider cluster, and what to do about it. Status, alerts, pages and
// refusals take their words from here; docs/guide/node-failures.md follows each advice.
package nodehealth
