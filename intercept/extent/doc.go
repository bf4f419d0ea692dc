// Package extent maps byte ranges of a volume to the log records that hold their content.
//
// An Active map accepts inserts while an epoch is open. It then becomes a Sealed map, which is an
// immutable sorted array. Where entries overlap, the one with the higher log position wins,
// regardless of the order of insertion. Neither map holds a pointer per entry, so the garbage
// collector does not scan the entries.
package extent
