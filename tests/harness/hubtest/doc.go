// Package hubtest runs a test inside a harness.Network, where it can reach the simulated machines.
package hubtest
