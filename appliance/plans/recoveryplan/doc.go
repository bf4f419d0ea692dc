// Package recoveryplan reads and writes the files of recovery plans.
// docs/reference/recovery-plans.md describes their keys.
//
// A plan is needed on the worst day, so everything that can be wrong with its file is refused when
// it is set, with the line and the cause.
package recoveryplan
