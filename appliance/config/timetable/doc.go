// Package timetable computes the recurring times of snapshot schedules and drills.
package timetable
