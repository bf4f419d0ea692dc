// Package analyze implements the commands that explain and estimate what replication sends: weir
// explain, trace, bench, plan, train and dump.
package analyze
