// Package pairservice connects the supervisor of a pair with the daemon: it derives the
// supervisor's options from the configuration, sets up a pair that the configuration asks for, and
// serves the pair's calls of the admin API.
package pairservice
