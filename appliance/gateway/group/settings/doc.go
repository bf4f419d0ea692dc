// Package settings applies the settings of one open group, and keeps copies of them, so that they
// survive the loss of either site.
//
//   - A Manager changes and applies the replication mode, the bandwidth limit, the weight and the recovery point objective.
//   - A Sender sends the access rules and all other settings to the provider nodes.
//   - A Loader fetches them from there after the gateway has taken the group.
//   - A ProviderCopy keeps the settings that the cluster holds, and gives them to a cluster that has lost them.
//
// Package group stores all of these in the group's record. docs/dev/formats/settings.md specifies
// the copy at the nodes.
package settings
