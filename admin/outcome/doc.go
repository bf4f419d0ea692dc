// Package outcome puts the result of a call into words for the console's forms.
//
// A call that returns no error can still report damage, a receiver that has failed, or that it has
// changed nothing. No template therefore has a sentence of success. Each call that a form makes has
// a function here that reads the result, and a test fails for a form whose call has none.
//
// A long call runs as a job, whose input is not kept, so its function sees only the result.
package outcome
