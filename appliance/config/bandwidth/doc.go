// Package bandwidth parses and evaluates the schedule that limits the bandwidth of a group's link.
// A schedule is a list of rules, each with a time range, weekdays and a rate. The first rule that
// matches the time in the schedule's time zone applies.
package bandwidth
