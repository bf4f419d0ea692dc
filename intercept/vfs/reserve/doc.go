// Package reserve makes work that can be repeated run out of disk space before a host's write does.
// First copies, fills, drills and scratch files check it before they start and while they write.
// Hosts and running machines do not, so the reserve is left to them. A provider node stops
// accepting packs at the same reserve, and uses up to half of it for those that it has accepted:
// see Writer.
package reserve
